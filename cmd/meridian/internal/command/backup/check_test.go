package backup

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The simulated clock starts in 2000, before the backup was taken.
func TestCheckWarnsOfABackupFromTheFuture(t *testing.T) {
	const dir = "../../../../../cluster/backup/testdata/"
	synctest.Test(t, func(t *testing.T) {
		for _, want := range []bool{true, false} {
			var out strings.Builder
			c := newCheckCommand()
			c.SetArgs([]string{dir + "first.backup", "--root-key", dir + "root.key", "--quiet"})
			c.SetErr(&out)
			if err := c.ExecuteContext(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := strings.Contains(out.String(), "dated in the future"); got != want {
				t.Errorf("in %d: warned: %v, want %v: %s", time.Now().Year(), got, want, &out)
			}
			time.Sleep(50 * 365 * 24 * time.Hour)
		}
	})
}
