package rowdir

// maxFileBytes limits a file that holds one blob. A blob has at most 6.4 KiB, a third more in Base64, and twice that in
// UTF-16.
const maxFileBytes = 24 << 10

// maxReplacedBytes limits a file that a run has written, since the destination's blob may be longer.
const maxReplacedBytes = 2 * maxFileBytes
