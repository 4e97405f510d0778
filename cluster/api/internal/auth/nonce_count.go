package auth

// A nonce expires at most twice NonceWindow from now. That span is divided into 15 epochs, which follow the current
// epoch in a ring.
const (
	nonceEpochs  = 16
	epochSeconds = 120
)

// nonceCount counts nonces by the epoch in which they expire. A nonce is counted until its whole epoch has passed, so
// the count can be slightly too high.
type nonceCount struct {
	epochs [nonceEpochs]int64
	counts [nonceEpochs]int
}

// live returns the number of unexpired nonces at now, in Unix seconds. It ignores epochs beyond the ring's range, which
// were recorded while the clock was wrong.
func (c *nonceCount) live(now int64) (n int) {
	current := now / epochSeconds
	for i, epoch := range c.epochs {
		if epoch >= current && epoch < current+nonceEpochs {
			n += c.counts[i]
		}
	}
	return n
}

// add counts a nonce that expires at the given Unix second, and reports whether it is the first of its epoch.
func (c *nonceCount) add(expiry int64) (first bool) {
	epoch := expiry / epochSeconds
	i := epoch % nonceEpochs
	if c.epochs[i] != epoch {
		c.epochs[i] = epoch
		c.counts[i] = 0
	}
	c.counts[i]++
	return c.counts[i] == 1
}
