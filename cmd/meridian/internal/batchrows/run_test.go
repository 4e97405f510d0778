package batchrows

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/time/rate"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/target"
	"meridian/crypto"
)

// echoRows is a batchCall that returns each row's own data.
func echoRows(_ context.Context, _ *client.Client, rows []*row) (results []itemResult, _ error) {
	for _, r := range rows {
		results = append(results, itemResult{data: bytes.Clone(r.data)})
	}
	return results, nil
}

// newTestRun returns a run of the command encrypt. The run writes its messages to stderr.
func newTestRun(call batchCall, stderr io.Writer) *Run {
	s := &cli.Session{Printer: &cliout.Printer{Err: stderr}, Target: &target.Target{}}
	s.ConvertError = func(err error, node string) error { return cli.CallError(err, node, "", time.Now()) }
	return newRun(s, encryptFormat(), call)
}

// connectRun connects a run to a server with this handler. It uses signature V1, which makes the largest requests.
func connectRun(t *testing.T, b *Run, handler http.HandlerFunc) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	c, err := client.New(client.Config{
		Endpoints: []string{server.URL}, AccessKeyID: "id", Secret: []byte("secret"), Signature: client.V1,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	b.session.Conn = c
}

// numberedRows returns n JSON rows. Each has its number as its id, and a value in the named field.
func numberedRows(n int, field string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, `{"id":%d,%q:"AAAA"}`+"\n", i, field)
	}
	return text.String()
}

func TestBatchReadsFilesAsPeopleSaveThem(t *testing.T) {
	rows := numberedRows(2, fieldPlaintext)
	windows := "\ufeff\r\n" + strings.ReplaceAll(rows, "\n", "\r\n \t\r\n")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(windows)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"no final newline":           strings.TrimSpace(rows),
		"BOM, CRLF and blank lines":  windows,
		"UTF-16":                     utf16,
		"concatenated, each its BOM": "\ufeff" + strings.ReplaceAll(rows, "\n", "\n\ufeff"),
	} {
		var out strings.Builder
		in := strings.NewReader(text)
		err := newTestRun(echoRows, io.Discard).Stream(t.Context(), in, "", &out)
		if err != nil || out.String() != numberedRows(2, fieldCiphertext) {
			t.Errorf("%s: got %q, %v; want both rows encrypted", name, &out, err)
		}
	}
}

// The producer waits for each row's result before it sends more, so the command must not wait to fill a batch. If the
// two wait for each other, synctest reports the deadlock.
func TestSlowProducerGetsEachRowBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, producer := io.Pipe()
		results, out := io.Pipe()
		done := make(chan error)
		go func() { done <- newTestRun(echoRows, io.Discard).Stream(t.Context(), in, "", out) }()
		lines := bufio.NewScanner(results)
		for _, piece := range []string{
			`{"plaintext":"AAAA"}` + "\n\n \r\n", "bad\n" + `{"plain`, `text":"AAAA"}` + "\n",
		} {
			if _, err := io.WriteString(producer, piece); err != nil || !lines.Scan() {
				t.Fatalf("no row came back for %q: %v", piece, err)
			}
		}
		producer.Close()
		if err := <-done; err != nil || lines.Text() != `{"ciphertext":"AAAA"}` {
			t.Errorf("the last row is %s, and the error %v; want %q and no error",
				lines.Text(), err, `{"ciphertext":"AAAA"}`)
		}
	})
}

// The fake region accepts 10 rows per second. If a request has more, it accepts the last rows and throttles the earlier
// ones. It also throttles the second request as a whole. All 1,500 rows must come out in input order, at nearly the
// allowed rate, with at most five attempts per row on average.
func TestThrottledRowsAreSentAgainInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rows, perSecond = 1500, 10
		limiter := rate.NewLimiter(perSecond, perSecond)
		sent := 0
		requests := 0
		call := func(ctx context.Context, c *client.Client, rows []*row) ([]itemResult, error) {
			requests++
			if requests == 2 {
				return nil, &client.Error{Status: http.StatusTooManyRequests}
			}
			sent += len(rows)
			results, err := echoRows(ctx, c, rows)
			for i := len(results) - 1; i >= 0; i-- { // later rows overtake earlier ones
				if !limiter.Allow() {
					results[i] = itemResult{err: &client.Error{Code: protocol.CodeRejectedThrottling}}
				}
			}
			return results, err
		}
		var out strings.Builder
		start := time.Now()
		in := strings.NewReader(numberedRows(rows, fieldPlaintext))
		err := newTestRun(call, io.Discard).Stream(t.Context(), in, "", &out)
		if err != nil || out.String() != numberedRows(rows, fieldCiphertext) {
			t.Fatalf("got %v and the output %.200s", err, &out)
		}
		if elapsed := time.Since(start); sent > 5*rows || elapsed > (rows/perSecond+5)*time.Second {
			t.Errorf("%d rows took %d attempts and %s; want at most %d and %s",
				rows, sent, elapsed, 5*rows, (rows/perSecond+5)*time.Second)
		}
	})
}

// With many rows, large rows or a large context, no request exceeds the API's limits on items and bytes.
func TestRequestsStayWithinTheLimits(t *testing.T) {
	context := strings.Repeat("<", crypto.MaxContextBytes-len(`{"a":""}`))
	large := fmt.Sprintf(`{"plaintext":%q,"key_id":%q}`+"\n",
		base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, 4096)), strings.Repeat(`"`, maxKeyRefBytes))
	for name, test := range map[string]struct {
		rows, context string
		count         int
	}{
		"small rows":              {rows: numberedRows(2500, fieldPlaintext), count: 2500},
		"a large default context": {rows: numberedRows(100, fieldPlaintext), context: context, count: 100},
		"large rows":              {rows: strings.Repeat(large, 40), context: context, count: 40},
	} {
		b := newTestRun(encryptRows, io.Discard)
		if test.context != "" {
			b.format.context = contextWith(t, test.context)
		}
		connectRun(t, b, func(w http.ResponseWriter, r *http.Request) {
			items := strings.Count(r.PostFormValue(protocol.ParamItems), `"Plaintext"`)
			if items > protocol.MaxBatchItems || r.ContentLength > protocol.MaxBatchBytes {
				t.Errorf("%s: a request has %d items and %d bytes; want at most %d and %d",
					name, items, r.ContentLength, protocol.MaxBatchItems, protocol.MaxBatchBytes)
			}
			const item = `{"CiphertextBlob":"AAAA"}`
			fmt.Fprintf(w, `{"Items":{"Item":[%s%s]}}`, strings.Repeat(item+",", items-1), item)
		})
		err := b.Stream(t.Context(), strings.NewReader(test.rows), "", io.Discard)
		if err != nil || b.rows != uint64(test.count) || b.failed > 0 {
			t.Errorf("%s: got %v after %d rows, of which %d failed; want %d rows and no failures",
				name, err, b.rows, b.failed, uint64(test.count))
		}
	}
}

// Every row fails, because it has no plaintext field. stderr must list only the first maxShownFailures of them, while
// the output marks them all.
func TestOnlyTheFirstFailuresAreListed(t *testing.T) {
	var out, stderr strings.Builder
	b := newTestRun(echoRows, &stderr)
	if err := b.Stream(t.Context(), strings.NewReader(numberedRows(maxShownFailures+1, "other")), "", &out); err != nil {
		t.Fatal(err)
	}
	if strings.Count(stderr.String(), "\n") != maxShownFailures ||
		strings.Count(out.String(), fieldError) != maxShownFailures+1 {
		t.Errorf("got the messages\n%s\nand the output\n%s", &stderr, &out)
	}
	if err := b.FailedRowsError(); clierr.ExitCode(err) != clierr.ExitFailedRows {
		t.Errorf("got %v, want exit code 7", err)
	}
}

// smallDisk is a writer that reports a full disk. Its value is the number of bytes that it accepts before that.
type smallDisk int

func (d smallDisk) Write(p []byte) (int, error) { return min(int(d), len(p)), syscall.ENOSPC }

// The disk fills up while the output is written. LastLine must name the last row that was written completely.
func TestLastLineIsTheLastCompleteRowOnAFullDisk(t *testing.T) {
	const rowBytes = len(`{"id":0,"ciphertext":"AAAA"}` + "\n")
	for capacity, want := range map[int]int64{rowBytes - 1: 0, 2 * rowBytes: 2, 3*rowBytes - 1: 2} {
		b := newTestRun(echoRows, io.Discard)
		err := b.Stream(t.Context(), strings.NewReader(numberedRows(4, fieldPlaintext)), "", smallDisk(capacity))
		if !errors.Is(err, syscall.ENOSPC) || b.LastLine() != want {
			t.Errorf("with %d bytes free: last line %d (%v), want %d", capacity, b.LastLine(), err, want)
		}
	}
}
