// Package typo finds the word that a mistyped word was meant to be.
package typo

import "strings"

// Nearest returns the candidate that is closest to word, ignoring case, if it is at most maxDistance edits away. The
// first candidate wins a tie.
func Nearest(word string, candidates []string, maxDistance int) (nearest string, found bool) {
	for _, candidate := range candidates {
		distance := Distance(strings.ToLower(word), strings.ToLower(candidate))
		if distance <= maxDistance {
			nearest = candidate
			found = true
			maxDistance = distance - 1
		}
	}
	return nearest, found
}

// Distance counts the insertions, deletions, replacements and swaps of adjacent bytes that turn a into b.
func Distance(a, b string) int {
	beforeLast := make([]int, len(b)+1)
	last := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], beforeLast[j-2]+1)
			}
		}
		beforeLast, last, row = last, row, beforeLast
	}
	return last[len(b)]
}
