package durabletest

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"testing"
)

// syncedFiles remembers what each file and directory held at its last sync.
type syncedFiles struct {
	t     *testing.T
	files []syncedFile
}

type syncedFile struct {
	*os.File // stays open, to follow the file through renames
	info     fs.FileInfo
	names    []string // of a directory's entries
}

func (s *syncedFiles) record(path string) {
	file, err := os.Open(path)
	if err != nil {
		s.t.Error(err)
		return
	}
	s.t.Cleanup(func() { file.Close() })
	current, err := inspect(file)
	if err != nil {
		s.t.Error(err)
		return
	}
	s.files = slices.DeleteFunc(s.files, func(f syncedFile) bool { return os.SameFile(f.info, current.info) })
	s.files = append(s.files, current)
}

// wantNoAdditions fails the test if a file has grown, or a directory has a new entry, since its last sync.
func (s *syncedFiles) wantNoAdditions() {
	s.t.Helper()
	for _, synced := range s.files {
		current, err := inspect(synced.File)
		if errors.Is(err, fs.ErrNotExist) { // a directory that has been removed
			continue
		}
		if err != nil {
			s.t.Error(err)
			continue
		}
		if !current.info.IsDir() && current.info.Size() > synced.info.Size() {
			s.t.Errorf("%s has %d bytes, but had %d at its last sync", synced.Name(), current.info.Size(), synced.info.Size())
		}
		for _, name := range current.names {
			if !slices.Contains(synced.names, name) {
				s.t.Errorf("%s got the entry %s after its last sync", synced.Name(), name)
			}
		}
	}
}

func inspect(file *os.File) (syncedFile, error) {
	info, err := file.Stat()
	if err != nil || !info.IsDir() {
		return syncedFile{File: file, info: info}, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return syncedFile{}, err
	}
	names, err := file.Readdirnames(0)
	return syncedFile{File: file, info: info, names: names}, err
}
