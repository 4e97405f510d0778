package rowdir

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// location is a name in an open directory. An [os.Root] opens every element of a path for each operation, so several
// operations on one file share its parent instead.
type location struct {
	dir  *os.Root
	name string
}

// locate opens the parent of a path below root. The caller must close the location's directory.
func locate(root *os.Root, at string) (location, error) {
	dir, err := openDir(root, path.Dir(at))
	return location{dir, path.Base(at)}, err
}

// openDir opens a directory below root. The final dot makes it fail at a FIFO, where it would otherwise hang.
func openDir(root *os.Root, at string) (*os.Root, error) { return root.OpenRoot(at + "/.") }

func (l location) lstat() (fs.FileInfo, error) { return l.dir.Lstat(l.name) }

// parentCache keeps the last parent directory open, for a reader that visits paths in order. It is not safe for
// concurrent use.
type parentCache struct {
	root *os.Root
	path string
	dir  *os.Root // nil if none is open
	info fs.FileInfo
}

// lstat returns the location of a path, which is valid until the next call, and describes the file there.
func (c *parentCache) lstat(at string) (location, fs.FileInfo, error) {
	dir, err := c.open(path.Dir(at))
	if err != nil {
		return location{}, nil, err
	}
	l := location{dir, path.Base(at)}
	info, err := l.lstat()
	return l, info, err
}

// open returns a directory below the root, which is valid until the next call.
func (c *parentCache) open(at string) (*os.Root, error) {
	if at == "." {
		return c.root, nil
	}
	if c.dir != nil && c.path == at {
		// The application may have moved or replaced the directory. One system call shows that, at any depth.
		current, err := os.Lstat(filepath.Join(c.root.Name(), at))
		if err == nil && os.SameFile(current, c.info) {
			return c.dir, nil
		}
	}
	c.close()
	dir, err := openDir(c.root, at)
	if err != nil {
		return nil, err
	}
	c.path = at
	c.dir = dir
	c.info, err = dir.Stat(".")
	return dir, err
}

func (c *parentCache) close() {
	if c.dir != nil {
		_ = c.dir.Close() // nothing was written
		c.dir = nil
	}
}
