package crypto

import (
	"errors"
	"fmt"
	"sync"
)

// errArenaFull means that an arena has too little space left for a secret.
var errArenaFull = errors.New("crypto: the arena is full")

// Arena is a small memory area for raw keys, which Close wipes. On Linux it is allocated outside the Go heap and, as
// far as the kernel and resource limits allow, locked against swapping, excluded from core dumps and wiped in forked
// children. On other systems it is ordinary memory. An Arena is safe for concurrent use.
type Arena struct {
	mu     sync.Mutex
	memory []byte // nil once closed
	used   int
	locked bool
}

// NewArena returns an arena that holds at least size bytes. size must be positive.
func NewArena(size int) (*Arena, error) {
	if size < 1 {
		return nil, fmt.Errorf("crypto: invalid arena size of %d bytes", size)
	}
	memory, locked, err := mapMemory(size)
	if err != nil {
		return nil, fmt.Errorf("crypto: reserve %d bytes for keys: %w", size, err)
	}
	return &Arena{memory: memory, locked: locked}, nil
}

// Format implements [fmt.Formatter] and redacts the content.
func (a *Arena) Format(f fmt.State, _ rune) { redact(f) }

// Copy copies secret into the arena and returns the copy. It fails if the arena is closed or has too little space left;
// space is never reused. The copy must not be used after Close, which releases its memory.
func (a *Arena) Copy(secret []byte) (Secret, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(secret) > len(a.memory)-a.used {
		return nil, errArenaFull
	}
	end := a.used + len(secret)
	kept := a.memory[a.used:end:end]
	copy(kept, secret)
	a.used = end
	return kept, nil
}

// Locked reports whether the arena's memory is locked against swapping.
func (a *Arena) Locked() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.locked
}

// Close wipes and releases the memory. A second call does nothing.
func (a *Arena) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.memory == nil {
		return
	}
	clear(a.memory)
	unmapMemory(a.memory)
	a.memory = nil
	a.used = 0
	a.locked = false
}
