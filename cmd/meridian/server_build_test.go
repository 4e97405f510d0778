//go:build e2e

package main

import (
	"testing"

	"meridian/crypto"
)

// TestStartReportsKeyMemory wants what the system allows in the log of a start.
func TestStartReportsKeyMemory(t *testing.T) {
	t.Parallel()
	arena, err := crypto.NewArena(crypto.KeyBytes)
	if err != nil {
		t.Fatal(err)
	}
	locked := arena.Locked()
	arena.Close()
	r := startRegions(t, 1, 1)
	node := r.layout.Regions[0].Nodes[0]
	warned := 0
	for _, event := range logEvents(t, node) {
		if event == "key_memory_unlocked" {
			warned++
		}
	}
	if want := map[bool]int{true: 0, false: 1}[locked]; warned != want {
		t.Errorf("memory is locked: %v; warned %d times, want %d", locked, warned, want)
	}
}
