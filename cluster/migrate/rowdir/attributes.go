package rowdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"

	"meridian/cluster/base/filemeta"
)

// modTimeAfter returns the modification time for a file whose content changes.
func (f *Dir) modTimeAfter(old fs.FileInfo) time.Time {
	if f.cfg.KeepModTime {
		return old.ModTime()
	}
	return filemeta.NextModTime(old.ModTime())
}

// openOriginal opens a file or a directory of the input for its attributes, and does not hang at a FIFO.
func openOriginal(root *os.Root, at string) (*os.File, error) {
	return root.OpenFile(at, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

// keepAttributes gives the replacement of a file its owner, mode, ACL and other extended attributes.
func keepAttributes(replacement *os.File, l location) error {
	original, err := openOriginal(l.dir, l.name)
	if err != nil {
		return err
	}
	defer original.Close()
	return filemeta.Copy(replacement, original)
}

// copyAttributes is keepAttributes for a file or a directory of the output, which may have another owner. The original
// remains, so an attribute that cannot be copied causes only a warning.
func (f *Dir) copyAttributes(output *os.File, at string, mode fs.FileMode) error {
	original, err := openOriginal(f.root, at)
	if err != nil {
		f.warn(fmt.Errorf("%s: only its owner can read the copy: %w", at, err))
		return nil
	}
	defer original.Close()
	err = filemeta.Copy(output, original)
	if errors.Is(err, filemeta.ErrOwner) {
		err = filemeta.CopyExceptOwner(output, original)
	}
	if err == nil {
		return nil
	}
	f.warn(fmt.Errorf("%s: %w", at, err))
	if filemeta.HasACL(original) {
		mode &^= 0o070 // these bits are the mask of the ACL, and may grant more than the group had
	}
	return output.Chmod(mode)
}

func (f *Dir) warn(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cfg.Warn != nil {
		f.cfg.Warn(err)
	}
}
