//go:build unix

package crypto

import "testing"

// TestLentByRoot takes away each condition by itself under which a secret may be read by a group.
func TestLentByRoot(t *testing.T) {
	mine := []int{1234, 2000}
	for _, tt := range []struct {
		name string
		lent bool
	}{
		{"0440 of root and my group", isRootOwnedGroupReadable(0o440, 0, 1234, 1234, mine)},
		{"0640 of root and another group of mine", isRootOwnedGroupReadable(0o640, 0, 2000, 1234, mine)},
	} {
		if !tt.lent {
			t.Errorf("%s is refused", tt.name)
		}
	}
	for _, tt := range []struct {
		name string
		lent bool
	}{
		{"others may read it", isRootOwnedGroupReadable(0o444, 0, 1234, 1234, mine)},
		{"the group may write it", isRootOwnedGroupReadable(0o660, 0, 1234, 1234, mine)},
		{"the group may run it", isRootOwnedGroupReadable(0o450, 0, 1234, 1234, mine)},
		{"another owner", isRootOwnedGroupReadable(0o440, 1234, 1234, 1234, mine)},
		{"a group that is not mine", isRootOwnedGroupReadable(0o440, 0, 3000, 1234, mine)},
		{"root itself", isRootOwnedGroupReadable(0o440, 0, 0, 0, []int{0})},
	} {
		if tt.lent {
			t.Errorf("%s, and it is taken", tt.name)
		}
	}
}
