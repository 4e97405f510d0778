package leftover

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"testing"

	"meridian/store/storetest/memdir"
)

// Secret is a secret stored with its bits inverted, so that the test's own copy is not found in the heap.
type Secret []byte

// New generates a random secret.
func New(size int) Secret {
	secret := make([]byte, size)
	rand.Read(secret)
	return Hide(secret)
}

// Hide returns secret as a Secret and zeroes the original.
func Hide(secret []byte) Secret {
	s := make(Secret, len(secret))
	for i := range secret {
		s[i], secret[i] = ^secret[i], 0
	}
	return s
}

// AppendTo appends the plaintext secret to b. The caller must wipe the result.
func (s Secret) AppendTo(b []byte) []byte {
	for _, c := range s {
		b = append(b, ^c)
	}
	return b
}

// In reports whether heap contains the plaintext secret.
func (s Secret) In(heap []byte) bool {
	secret := s.AppendTo(make([]byte, 0, len(s)))
	defer clear(secret)
	return bytes.Contains(heap, secret)
}

// HeapAfter runs work with garbage collection disabled and returns a heap dump, which thus includes the garbage that
// work produced. It fails the test if a control secret cannot be found in the dump.
func HeapAfter(t testing.TB, work func()) []byte {
	t.Helper()
	runtime.GC() // The garbage of earlier tests, and of earlier dumps, would multiply the size of the dump.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	control := New(48)
	plainControl := control.AppendTo(make([]byte, 0, len(control)))
	defer clear(plainControl)
	work()
	file, err := os.Create(filepath.Join(memdir.New(t), "heap"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	debug.WriteHeapDump(file.Fd())
	heap, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	if !control.In(heap) {
		t.Fatal("the heap dump lacks the control secret, so a search of it proves nothing")
	}
	return heap
}
