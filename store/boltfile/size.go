package boltfile

import (
	"io"
	"os"
)

// UsedSize returns the size of a database up to its last page, like bbolt's Tx.Size. It takes no lock, so it works
// while the file is open for writing. It ignores a meta page that is being written or damaged.
func UsedSize(file io.ReaderAt) (int64, error) {
	var size int64
	pageSize := int64(os.Getpagesize())
	for id := range int64(metaPages) {
		meta := make([]byte, metaBytes)
		if _, err := file.ReadAt(meta, id*pageSize+headerBytes); err != nil {
			return 0, err
		}
		if isValidMeta(meta) {
			pageSize = int64(u32(meta[metaPageSizeAt:]))
			size = max(size, int64(u64(meta[metaPageCountAt:]))*pageSize)
		}
	}
	if size == 0 {
		return 0, corruptf("no valid meta page")
	}
	return size, nil
}
