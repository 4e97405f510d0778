package wait

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

const burstBytes = 1 << 20

// After each chunk, the writer pauses four times as long as the write took, up to maxPausePerMiB. It does not pause
// while the node is idle.
func TestThrottledWriterRestsForAMultipleOfItsWork(t *testing.T) {
	for _, tc := range []struct {
		work time.Duration // how long the write of one chunk takes
		idle bool
		want time.Duration // the write plus the pause, for each chunk
	}{
		{20 * time.Millisecond, false, 100 * time.Millisecond},
		{20 * time.Millisecond, true, 20 * time.Millisecond},
		{time.Second, false, time.Second + maxPausePerMiB},
	} {
		synctest.Test(t, func(t *testing.T) {
			slow := writerFunc(func(b []byte) (int, error) { time.Sleep(tc.work); return len(b), nil })
			began := time.Now()
			w := Throttle(t.Context(), slow, burstBytes, func() bool { return tc.idle })
			const chunks = 4
			for range chunks {
				if n, err := w.Write(make([]byte, burstBytes)); n != burstBytes || err != nil {
					t.Fatalf("Write returned %+v, %v; want %+v and no error", n, err, burstBytes)
				}
			}
			if took := time.Since(began); took != chunks*tc.want {
				t.Errorf("work %v, idle %v: took %v, want %v", tc.work, tc.idle, took, chunks*tc.want)
			}
		})
	}
}

func TestThrottledWriterEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out bytes.Buffer
	w := Throttle(ctx, &out, burstBytes, func() bool { return false })
	if _, err := w.Write(make([]byte, burstBytes)); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v; want context.Canceled", err)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
