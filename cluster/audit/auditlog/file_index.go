package auditlog

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// listingLifePerFile is how long each of a chain's files keeps its listing valid. Reading the directory thus takes the
// same share of a core however many files it has.
const listingLifePerFile = 10 * time.Millisecond

// fileIndex caches the listings of the chains' directories. The log's own changes show immediately, and those of other
// programs once the listing has expired.
type fileIndex struct {
	dir string

	mu       sync.Mutex          // held while reading a directory
	listings map[string]*listing // by chain

	startedMu sync.Mutex   // separate from mu, so that no request waits for a directory to be read
	started   []streamFile // new files that the listings may lack
}

type listing struct {
	files   map[Kind][]File  // readers share the slices, so no element is ever overwritten
	sizes   map[string]int64 // of closed files, by path
	expires time.Time
}

// Files is like [ListFiles], but seldom reads the directory. The caller must not modify the result.
func (l *Log) Files(s Stream) (files []File, err error) {
	err = l.index.with(s.Chain, func(listed *listing) error {
		files = listed.files[s.Kind]
		return nil
	})
	return files, err
}

// ExpireListings makes [Log.Files] notice the files that other programs have added or removed.
func (l *Log) ExpireListings() {
	l.index.mu.Lock()
	defer l.index.mu.Unlock()
	clear(l.index.listings)
}

// retryIfStale calls do, and calls it again with new listings if a file was missing.
func (l *Log) retryIfStale(do func() error) error {
	if err := do(); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l.ExpireListings()
	return do()
}

// with calls use with the listing of a chain. No directory is read until use returns.
func (x *fileIndex) with(chain string, use func(*listing) error) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if listed := x.listings[chain]; listed == nil || listed.hasExpired() {
		maps.DeleteFunc(x.listings, func(_ string, other *listing) bool { return other.hasExpired() })
		fresh, err := readListing(filepath.Join(x.dir, chain))
		if err != nil {
			return err
		}
		x.listings[chain] = fresh
	}
	// This follows the reading of the directory, which can miss one new file and still find the next.
	for _, f := range x.takeStarted() {
		if listed := x.listings[f.stream.Chain]; listed != nil {
			listed.add(f)
		}
	}
	return use(x.listings[chain])
}

// noteStarted adds a file that a writer has just created.
func (x *fileIndex) noteStarted(f streamFile) {
	x.startedMu.Lock()
	defer x.startedMu.Unlock()
	x.started = append(x.started, f)
}

func (x *fileIndex) takeStarted() []streamFile {
	x.startedMu.Lock()
	defer x.startedMu.Unlock()
	started := x.started
	x.started = nil
	return started
}

// size returns the size of a closed file.
func (x *fileIndex) size(f streamFile) (size int64, err error) {
	err = x.with(f.stream.Chain, func(listed *listing) error {
		if _, known := listed.sizes[f.Path]; !known {
			info, err := os.Stat(f.Path)
			if err != nil {
				return err
			}
			listed.sizes[f.Path] = info.Size()
		}
		size = listed.sizes[f.Path]
		return nil
	})
	return size, err
}

// remove calls dispose for a file, and lists the given replacements instead. No directory is read meanwhile, because
// that could miss both names of a file that is being compressed.
func (x *fileIndex) remove(f streamFile, dispose func(path string) error, replacements ...streamFile) error {
	return x.with(f.stream.Chain, func(listed *listing) error {
		if err := dispose(f.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		listed.drop(f)
		for _, replacement := range replacements {
			listed.add(replacement)
		}
		return nil
	})
}

func readListing(chainDir string) (*listing, error) {
	changes, errChanges := ListFiles(chainDir, Changes)
	uses, errUses := ListFiles(chainDir, Uses)
	return &listing{
		files:   map[Kind][]File{Changes: changes, Uses: uses},
		sizes:   map[string]int64{},
		expires: time.Now().Add(time.Duration(len(changes)+len(uses)) * listingLifePerFile),
	}, cmp.Or(errChanges, errUses)
}

func (l *listing) hasExpired() bool { return !time.Now().Before(l.expires) }

func (l *listing) add(f streamFile) {
	files := l.files[f.stream.Kind]
	if i, found := slices.BinarySearchFunc(files, f.File, compareFiles); !found {
		l.files[f.stream.Kind] = slices.Concat(files[:i], []File{f.File}, files[i:])
	}
}

func (l *listing) drop(f streamFile) {
	files := l.files[f.stream.Kind]
	switch i, found := slices.BinarySearchFunc(files, f.File, compareFiles); {
	case found && i == 0: // retention can remove thousands of files in a row
		l.files[f.stream.Kind] = files[1:]
	case found:
		l.files[f.stream.Kind] = slices.Concat(files[:i], files[i+1:])
	}
	delete(l.sizes, f.Path)
}

func compareFiles(a, b File) int {
	return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Path, b.Path))
}
