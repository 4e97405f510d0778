package actions

import (
	"strings"
	"testing"
)

// TextProblem skips printable ASCII in blocks, which must hide no character at any position of a block.
func TestTextProblemSeesEveryPosition(t *testing.T) {
	for r := range rune(0x100) {
		isControl := r < ' ' && !strings.ContainsRune("\t\r\n", r) || r == 0x7f
		for at := range 17 {
			text := strings.Repeat("~", at) + string(r) + strings.Repeat(" ", 16-at)
			if got := TextProblem(text, 17); (got != "") != isControl {
				t.Fatalf("%q: got the problem %q; want one: %t", text, got, isControl)
			}
			if TextProblem(text, 16) == "" {
				t.Fatalf("%q passes a limit of 16 characters", text)
			}
		}
	}
}
