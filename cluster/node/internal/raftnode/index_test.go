package raftnode

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Wait returns once the index has reached its target, or when its context ends. Advance never lowers the index.
func TestIndexWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w IndexWatch
		reached := make(chan error, 1)
		go func() { reached <- w.Wait(t.Context(), 5) }()
		synctest.Wait()
		w.Advance(4)
		synctest.Wait()
		select {
		case <-reached:
			t.Fatal("returned below the index")
		default:
		}
		w.Advance(7)
		if err := <-reached; err != nil {
			t.Fatal(err)
		}
		w.Advance(3)
		if w.value.Load() != 7 {
			t.Error("Advance lowered the index")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := w.Wait(ctx, 8); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v, want the deadline", err)
		}
	})
}
