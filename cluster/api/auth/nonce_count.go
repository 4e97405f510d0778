package auth

const (
	nonceEpochs  = 16
	epochSeconds = 120 // twice NonceWindow, spread over 15 epochs beside the current one
)

// nonceCount counts nonces by the epoch in which they end. Those of the current epoch count until it is over.
type nonceCount struct {
	epochs [nonceEpochs]int64
	counts [nonceEpochs]int
}

// live is how many count at a time in Unix seconds. Epochs that lie further ahead are of a clock that was wrong.
func (c *nonceCount) live(now int64) (n int) {
	current := now / epochSeconds
	for i, epoch := range c.epochs {
		if epoch >= current && epoch < current+nonceEpochs {
			n += c.counts[i]
		}
	}
	return n
}

// add counts a nonce and reports whether it is the first of its epoch.
func (c *nonceCount) add(end int64) (first bool) {
	epoch := end / epochSeconds
	i := epoch % nonceEpochs
	if c.epochs[i] != epoch {
		c.epochs[i], c.counts[i] = epoch, 0
	}
	c.counts[i]++
	return c.counts[i] == 1
}
