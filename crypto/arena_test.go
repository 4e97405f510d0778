package crypto

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
)

func TestArenaKeepsCopies(t *testing.T) {
	a, err := NewArena(64)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	source := counting(0, 32)
	first, err := a.Copy(source)
	if err != nil {
		t.Fatal(err)
	}
	clear(source)
	second, err := a.Copy(counting(100, 32))
	if err != nil {
		t.Fatal(err)
	}
	_ = append(first, 0xff) // must not overwrite the second copy
	if !bytes.Equal(first, counting(0, 32)) || !bytes.Equal(second, counting(100, 32)) {
		t.Error("the copies changed")
	}
}

// Copy fails once an arena is full or closed, and NewArena rejects a size below one byte.
func TestArenaFull(t *testing.T) {
	a, err := NewArena(1) // the arena may be larger than requested
	if err != nil {
		t.Fatal(err)
	}
	capacity := len(a.memory)
	if _, err := a.Copy(make([]byte, capacity)); err != nil {
		t.Errorf("copying a secret that fills all %d bytes: %v", capacity, err)
	}
	if _, err := a.Copy([]byte{1}); !errors.Is(err, errArenaFull) {
		t.Errorf("one byte more: %v; want the error %v", err, errArenaFull)
	}
	a.Close()
	a.Close() // a second Close is harmless
	if _, err := a.Copy([]byte{1}); !errors.Is(err, errArenaFull) {
		t.Errorf("after Close: %v; want the error %v", err, errArenaFull)
	}
	if a.Locked() {
		t.Error("a closed arena claims to be locked")
	}
	for _, size := range []int{0, -1} {
		_, err := NewArena(size)
		want := fmt.Sprintf("crypto: invalid arena size of %d bytes", size)
		wantEqual(t, "error of NewArena", fmt.Sprint(err), want)
	}
}

// moveToHeap gives an arena memory on the Go heap, which stays readable after Close, and returns that memory.
func moveToHeap(t *testing.T, a *Arena) []byte {
	mapped := a.memory
	t.Cleanup(func() { unmapMemory(mapped) })
	a.memory = bytes.Clone(mapped)
	return a.memory
}

func TestKeyringCloseWipesItsArena(t *testing.T) {
	k := mustKeyring(t)
	raw := bytes.Clone(k.currentKEK().raw)
	memory := moveToHeap(t, k.arena)
	if !bytes.Contains(memory, raw) {
		t.Fatal("the KEK is not in the arena")
	}
	k.Close()
	if !bytes.Equal(memory, make([]byte, len(memory))) {
		t.Error("the arena's memory is not all zeros after Close")
	}
}
