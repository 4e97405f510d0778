package batchrows

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/api/client"
)

// lineByLine returns a pipe that delivers text one line at a time.
func lineByLine(text string) io.Reader {
	var lines []io.Reader
	for line := range strings.Lines(text) {
		lines = append(lines, strings.NewReader(line))
	}
	return io.MultiReader(lines...)
}

// Responses take up to a second, and overtake each other. One request at a time would need 20 round trips.
func TestDistantRegionGetsSeveralRequestsAtATime(t *testing.T) {
	const rows = 20000
	text := numberedRows(rows, fieldPlaintext)
	for name, in := range map[string]io.Reader{"file": strings.NewReader(text), "pipe": lineByLine(text)} {
		synctest.Test(t, func(t *testing.T) {
			call := func(ctx context.Context, c *client.Client, rows []*row) ([]itemResult, error) {
				time.Sleep(time.Second - rand.N(time.Millisecond))
				return echoRows(ctx, c, rows)
			}
			var out strings.Builder
			start := time.Now()
			err := newTestRun(call, io.Discard).Stream(t.Context(), in, "", &out)
			if err != nil || out.String() != numberedRows(rows, fieldCiphertext) {
				t.Fatalf("%s: got %v and the output %.200s; want all rows in order", name, err, &out)
			}
			if elapsed := time.Since(start); elapsed > 8*time.Second {
				t.Errorf("%s: the rows took %s, want at most 8 round trips", name, elapsed)
			}
		})
	}
}

// The request with row 5,000 fails while others succeed. The run must write exactly the rows before
// that request, wipe the results of all, and not have read the whole input.
func TestFailedRequestEndsTheOutputBeforeItsRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var results []itemResult
		var firstFailed int64
		call := func(ctx context.Context, c *client.Client, rows []*row) ([]itemResult, error) {
			time.Sleep(time.Second)
			mu.Lock()
			defer mu.Unlock()
			if rows[0].Line <= 5000 && rows[len(rows)-1].Line >= 5000 {
				firstFailed = rows[0].Line
				return nil, errors.New("the connection was reset")
			}
			for range rows {
				results = append(results, itemResult{data: []byte("secret")})
			}
			return results[len(results)-len(rows):], nil
		}
		text := numberedRows(60000, fieldPlaintext)
		b := newTestRun(call, io.Discard)
		if err := b.Stream(t.Context(), strings.NewReader(text), "", io.Discard); err == nil {
			t.Fatal("the run succeeded, want the request's error")
		}
		if b.LastLine() != firstFailed-1 {
			t.Errorf("the output ends after line %d, want %d", b.LastLine(), firstFailed-1)
		}
		if read := b.input.Bytes.Load(); read >= int64(len(text)) {
			t.Errorf("the run read all %d bytes, want only a part", read)
		}
		for i, result := range results {
			if bytes.Equal(result.data, []byte("secret")) {
				t.Fatalf("result %d was not wiped", i)
			}
		}
	})
}
