package seal

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// ofOtherGroup reports that a file belongs to root and to a group that the process is not in, like a systemd
// credential.
type ofOtherGroup struct{ os.FileInfo }

func (ofOtherGroup) Sys() any { return &syscall.Stat_t{Gid: 54321} }

// systemd passes a credential as a file with mode 0440 in $CREDENTIALS_DIRECTORY. So a key file may be readable by a
// group other than the process's own, but only with that mode and in that directory.
func TestSystemdCredentialsMayBeReadableByTheGroup(t *testing.T) {
	path, _ := mustGenerate(t)
	for _, tt := range []struct {
		dir  string // the value of $CREDENTIALS_DIRECTORY
		mode os.FileMode
		want bool // the file is accepted
	}{
		{filepath.Dir(path), 0o440, true},
		{filepath.Dir(path), 0o444, false},
		{filepath.Dir(path), 0o640, false},
		{t.TempDir(), 0o440, false},
		{"", 0o440, false},
	} {
		t.Setenv("CREDENTIALS_DIRECTORY", tt.dir)
		if err := os.Chmod(path, tt.mode); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := checkFile(path, ofOtherGroup{info}); (err == nil) != tt.want {
			t.Errorf("mode %04o with the credentials in %q: got %v, want accepted=%t", tt.mode, tt.dir, err, tt.want)
		}
	}
}
