package rowdir

// maxFile bounds a file that holds one blob, in bytes: a blob has 6.4 KiB at most, in Base64 a third more, and twice that in UTF-16.
const maxFile = 24 << 10

// maxReplaced bounds a file that a run has written: another region's blob may be longer.
const maxReplaced = 2 * maxFile
