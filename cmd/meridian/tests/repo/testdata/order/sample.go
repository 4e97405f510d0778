// Package order is the sample for the analysis of the order of steps. A comment marks each line that it must report.
package order

import (
	"bufio"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
)

var pool sync.Pool

type buffer struct{ data []byte }

func (b *buffer) release() {
	clear(b.data)
	pool.Put(b)
}

func wipesAfterPooling(b *buffer) {
	pool.Put(b)
	clear(b.data) // want release
}

func readsAfterRelease(b *buffer) int {
	b.release()
	return len(b.data) // want release
}

func defersInTheWrongOrder(b *buffer) {
	defer clear(b.data) // want release
	defer pool.Put(b)
}

func defersInTheRightOrder(b *buffer) int {
	defer pool.Put(b)
	defer clear(b.data)
	return len(b.data)
}

func sendsWipedKey(key []byte, send func([]byte)) {
	clear(key)
	send(key) // want release
}

func replacesWipedKey(key []byte, send func([]byte)) {
	clear(key)
	key = make([]byte, len(key))
	send(key)
}

func syncsClosedFile(f *os.File) error {
	return errors.Join(f.Close(), f.Sync()) // want release
}

func closesOnlySkippedFiles(files []*os.File) {
	for _, f := range files {
		if f.Name() == "" {
			f.Close()
			continue
		}
		f.Chdir()
	}
}

type counter struct {
	name string

	mu      sync.Mutex
	count   int
	closed  bool
	current atomic.Pointer[int]
}

func (c *counter) add() string {
	c.mu.Lock()
	if c.count < 0 {
		c.mu.Unlock()
		return ""
	}
	c.count++
	c.mu.Unlock()
	return c.name
}

func (c *counter) isZero() bool { return c.count == 0 }

func (c *counter) readsBeforeLock() {
	old := c.count // want lock
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count = old + 1
}

func (c *counter) callsAfterUnlock() bool {
	c.mu.Lock()
	c.count--
	c.mu.Unlock()
	return c.isZero() // want lock
}

func (c *counter) closesAfterUnlock() {
	c.mu.Lock()
	c.count = 0
	c.mu.Unlock()
	c.closed = true // want lock
}

func (c *counter) loadsBeforeLock() {
	next := *c.current.Load() + 1 // want lock
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current.Store(&next)
}

type lockedNumber struct {
	sync.Mutex
	number int
}

func (l *lockedNumber) addsAfterUnlock() {
	l.Lock()
	l.number = 1
	l.Unlock()
	l.number++ // want lock
}

func lockFile(f *os.File) (*os.File, error) { return f, syscall.Flock(int(f.Fd()), syscall.LOCK_EX) }

func readsBeforeFileLock(f *os.File) {
	text, _ := os.ReadFile("a") // want lock
	lock, _ := lockFile(f)
	defer lock.Close()
	os.WriteFile("a", text, 0o600)
}

func writesAfterFileLock(f *os.File) {
	lock, _ := lockFile(f)
	text, _ := os.ReadFile("a")
	lock.Close()
	os.WriteFile("a", text, 0o600) // want lock
}

func replaces(f, dir *os.File, w *bufio.Writer) error {
	return errors.Join(w.Flush(), f.Sync(), os.Rename("new", "a"), dir.Sync(), os.Remove("old"))
}

func renamesFirst(f, dir *os.File) error {
	return errors.Join(os.Rename("new", "a"), f.Sync(), dir.Sync()) // want sync
}

func renamesLast(f, dir *os.File) error {
	return errors.Join(f.Sync(), dir.Sync(), os.Rename("new", "a")) // want sync
}

func flushesLast(f *os.File, w *bufio.Writer) error {
	return errors.Join(f.Sync(), w.Flush()) // want sync
}

func flushesAfterTheSyncOfTheFile(f, dir *os.File, w *bufio.Writer) error {
	return errors.Join(f.Sync(), w.Flush(), os.Rename("new", "a"), dir.Sync()) // want sync
}

func removesFirst(f *os.File) error {
	return errors.Join(os.Remove("old"), f.Sync()) // want sync
}

func checkPositive(int) error { return nil }

func (c *counter) checksFirst(n int) error {
	if err := checkPositive(n); err != nil {
		return err
	}
	c.current.Store(&n)
	return nil
}

func (c *counter) storesFirst(n int) error {
	c.current.Store(&n)
	return checkPositive(n) // want check
}

func (c *counter) assignsFirst(name string) error {
	c.name = name
	if name == "" { // want check
		return errors.New("no name")
	}
	return nil
}

type parsedKey struct{ scalar []byte }

func defersBeforeParsing(parse func(*parsedKey)) {
	var key parsedKey
	defer clear(key.scalar) // want release
	parse(&key)
}

func defersAfterParsing(parse func(*parsedKey)) {
	var key parsedKey
	parse(&key)
	defer clear(key.scalar)
}

func (c *counter) returnsLocked() { // want lock
	c.mu.Lock()
	if c.closed {
		return
	}
	c.mu.Unlock()
}

func renamesWithoutSync() error {
	return os.Rename("new", "a") // want sync
}

// forgetsTheSync removes a file and syncs its directory.
func forgetsTheSync() error { // want sync
	return os.Remove("a")
}

func savesFirst(f *os.File, n int) error {
	if err := f.Sync(); err != nil {
		return err
	}
	return checkPositive(n) // want check
}

func (c *counter) publishesFirst(f *os.File) error {
	c.name = "saved" // want save
	return f.Sync()
}

func (c *counter) publishesLast(f *os.File) error {
	if err := f.Sync(); err != nil {
		return err
	}
	c.name = "saved"
	return nil
}
