package disk

import "os"

// SyncAndDropCache syncs a file, and asks the system to drop its cached pages, so that the next read comes from the
// device. Only Linux does so, and not for pages that a process has mapped. The error is that of the sync.
func SyncAndDropCache(f *os.File) error {
	defer dropCache(f)
	return f.Sync()
}
