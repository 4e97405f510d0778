//go:build !unix

package seal

import (
	"io/fs"
	"os"
)

// foreignOwner never reports a foreign owner, because this platform uses access control lists instead of Unix owners
// and modes.
func foreignOwner(fs.FileInfo) (uid uint32, foreign bool) { return 0, false }

func openNodeKey(path string) (*os.File, error) { return openPrivate(path) }

func giveToNodeUser(string) error { return nil }
