package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/audit/auditsearch"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

const tailedChain = "a.00000001.mjk0"

// tailedLine returns an audit record with the given number, further JSON fields, and a valid checksum.
func tailedLine(number int, fields string) string {
	text := fmt.Sprintf(`{"line":"%s/uses/%d","time":"2026-12-25T08:00:00.000000Z","node":"a",%s`, tailedChain, number, fields)
	return fmt.Sprintf(`%s,"crc":"%08x"}`, text, crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

// pageOf returns a page with one record for each string of JSON fields, numbered from after+1.
func pageOf(after int, fields ...string) *kms.AuditPage {
	p := &kms.AuditPage{
		Cursor:     fmt.Sprintf("%s::%d", tailedChain, after),
		NextCursor: fmt.Sprintf("%s::%d", tailedChain, after+len(fields)),
	}
	for i, m := range fields {
		p.Lines.Line = append(p.Lines.Line, tailedLine(after+1+i, m))
	}
	return p
}

// scriptedSession returns a CLI session with a fake node that sends the given responses in order. Each is a page of
// audit records or an HTTP status. The returned channel receives the pagination cursor of each request.
func scriptedSession(t *testing.T, responses ...any) (s *cli.Session, stdout, stderr *bytes.Buffer, cursors chan string) {
	next, cursors := make(chan any, len(responses)), make(chan string, len(responses))
	for _, a := range responses {
		next <- a
	}
	close(next)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, ok := <-next
		if !ok {
			t.Error("got a request after the last scripted response")
			response = http.StatusBadRequest
		} else {
			cursors <- r.FormValue("Cursor")
		}
		w.Header().Set("Content-Type", "application/json")
		if status, isStatus := response.(int); isStatus {
			w.WriteHeader(status)
			response = map[string]string{"Code": "Some.Code", "Message": "no"}
		}
		if err := json.NewEncoder(w).Encode(response); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(node.Close)
	stdout, stderr = new(bytes.Buffer), new(bytes.Buffer)
	s, err := (&cli.Session{Printer: &cliout.Printer{PrinterFlags: cliout.PrinterFlags{Format: "table"}, Out: stdout, Err: stderr}}).
		WithTarget(&target.Target{Config: client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Client.Close)
	s.Pair = nil // Do not look for a partner region: the fake node can answer only searches.
	return s, stdout, stderr, cursors
}

// With --follow, "audit tail" retries server errors, reports missing records and unreachable nodes, and stops when it
// is denied access. It polls more slowly while the audit log shows no requests other than its own polls.
func TestTailRetriesTransientErrorsAndBacksOff(t *testing.T) {
	const use, own = `"event":"request","action":"Decrypt"`, `"event":"request","action":"SearchAuditTrail"`
	first, unreachable := pageOf(0, use, use, use), pageOf(4, own)
	first.More = true
	unreachable.SilentNodes.NodeId = []string{"b"}
	unreachable.Gaps.Gap = []kms.AuditGap{{Stream: "b/uses", From: 1, To: 9, Why: auditsearch.GapRemoved}}
	// The pause after each poll grows by a second, up to five. It drops back to one second when a poll returns a
	// request that tail itself did not make. Each line gives the numbers of the records in the response, and the pause
	// after it.
	s, stdout, stderr, cursors := scriptedSession(t,
		first, pageOf(3, own), // one poll of two pages returns records 1 to 4; then tail pauses 1 s
		500,                               // a server error; then tail pauses 2 s
		500,                               // a server error; then tail pauses 3 s
		unreachable,                       // returns record 5, one of tail's own polls; then tail pauses 4 s
		pageOf(5, `"event":"checkpoint"`), // returns record 6, which is not a request; then tail pauses 5 s
		pageOf(6),                         // returns no record; then tail pauses 5 s
		pageOf(6, use),                    // returns record 7, a Decrypt; then tail pauses 1 s
		403)
	var pauses []float64
	follower := &tailRun{Session: s, follow: true, firstPageLimit: 2, after: func(d time.Duration) <-chan time.Time {
		pauses = append(pauses, d.Seconds())
		return time.After(0)
	}}
	if err := follower.run(t.Context(), s.SearchAudit(kms.AuditQuery{}, s.Warn)); clierr.ExitCode(err) != clierr.ExitDenied {
		t.Errorf("tail returned %v, want a denial", err)
	}
	if want := []float64{1, 2, 3, 4, 5, 5, 1}; !slices.Equal(pauses, want) {
		t.Errorf("pauses are %v, want %v", pauses, want)
	}
	for _, want := range []string{"", "::3", "::4", "::4", "::4", "::5", "::6", "::6", "::7"} {
		if got := strings.TrimPrefix(<-cursors, tailedChain); got != want {
			t.Errorf("a request has the cursor %q, want %q", got, want)
		}
	}
	// Each printed line must be usable as --after. Record 1 is not printed, because firstPageLimit is 2.
	number := 1
	for text := range strings.Lines(stdout.String()) {
		number++
		if cursor, err := parseAfterFlag("-", strings.NewReader(text)); cursor != fmt.Sprintf("%s::%d", tailedChain, number) {
			t.Errorf("%s: cursor %q, %v; want %q", text, cursor, err, fmt.Sprintf("%s::%d", tailedChain, number))
		}
	}
	if number != 7 {
		t.Errorf("the last printed record is number %d, want 7", number)
	}
	wantMessages := []string{
		"Waiting: ", "responding again", "no response from b", "b/uses, records 1 to 9: no longer retained",
		"All members are responding",
	}
	messages := strings.Split(stderr.String(), "\n")
	if len(messages) != 6 { // the last is empty
		t.Fatalf("stderr is %q, want 5 lines", stderr)
	}
	for i, want := range wantMessages {
		if !strings.Contains(messages[i], want) {
			t.Errorf("message %d is %q, want it to contain %q", i+1, messages[i], want)
		}
	}
}

func TestTailReportsGapsUnderQuiet(t *testing.T) {
	gap := kms.AuditGap{Stream: "b/uses", From: 1, To: 9, Why: auditsearch.GapRemoved}
	page := pageOf(0)
	page.Gaps.Gap = []kms.AuditGap{gap}
	s, _, stderr, _ := scriptedSession(t, page)
	s.Quiet = true
	if err := (&tailRun{Session: s}).run(t.Context(), s.SearchAudit(kms.AuditQuery{}, s.Warn)); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(stderr.String(), gap.String()) {
		t.Errorf("stderr is %q, want %q", stderr, gap)
	}
}

// The --after flag takes a cursor, or exactly one complete line of tail's output, whose "cursor" field is then used.
// Anything else is a usage error.
func TestAfterTakesALineOrItsCursor(t *testing.T) {
	const cursor = tailedChain + ":1:2"
	whole := `{"cursor": "` + cursor + `"}`
	padding := strings.Repeat(" ", auditsearch.MaxPageBytes-len(whole))
	for after, want := range map[string]string{ // maps each input to its error, or to "" if it is valid
		cursor:                "",
		whole + "\r\n":        "",
		whole + padding:       "",
		whole + padding + " ": "expected one line",
		whole[:20]:            "not one complete line",
		whole + "\n" + whole:  "not one complete line",
		tailedLine(1, `"context":{"cursor":"x"}`): `has no "cursor"`,
		tailedChain + "/uses/1":                   "expected a record",
		`{"cursor":"x"}`:                          "expected a record",
	} {
		got, err := parseAfterFlag("-", strings.NewReader(after))
		if want == "" && got != cursor {
			t.Errorf("%.60q: got %q, %v; want %q", after, got, err, cursor)
		}
		if want != "" && (clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), want)) {
			t.Errorf("%.60q: got %q, %v; want a usage error with %q", after, got, err, want)
		}
	}
}

func TestParseAuditTime(t *testing.T) {
	now := time.Date(2026, 12, 25, 8, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"90m":                         "2026-12-25T05:30:00Z",
		"30d":                         "2026-11-25T07:00:00Z",
		"1d12h":                       "2026-12-23T19:00:00Z",
		"0s":                          "2026-12-25T07:00:00Z",
		"1970-01-01":                  "1970-01-01T00:00:00Z",
		"2026-12-01 09:30":            "2026-12-01T09:30:00Z",
		"2026-12-01 09:30:05":         "2026-12-01T09:30:05Z",
		"2026-12-01T09:30:00.5+08:00": "2026-12-01T01:30:00.5Z",
		"2026-12-01T09:30:00+0800":    "2026-12-01T01:30:00Z",
		"2026-12-01 09:30:00 +0800":   "2026-12-01T01:30:00Z",
		"2026-12-01 09:30:00+08":      "2026-12-01T01:30:00Z",
		// These are invalid.
		"1969-12-31": "", "30000d": "", "-1h": "", "30": "", "d": "", "yesterday": "", "2026-13-01": "",
	} {
		if got, ok := kms.ParseAuditTime(text, now); ok != (want != "") || ok && got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("%s: got %v (valid: %t), want %q", text, got, ok, want)
		}
	}
}

// A write has two audit records, "begun" and "ended", which the printed table must merge into one row. The table must
// also escape control characters. On stderr, the search must report corrupt records, and say that it stopped at its
// limit of results.
func TestSearchPrintsOneRowPerRequest(t *testing.T) {
	write := func(event, request, more string) string {
		return `"event":"` + event + `","request":"` + request + `","action":"DisableKey","who":"acs:ram::1:user/ann"` + more
	}
	first := pageOf(0, write("begun", "r1", ""), write("begun", "r2", ""))
	ended := write("ended", "r1", `,"context":{"\u001b[2J":"x"},"reason":"a\u202e\nb","outcome":"OK"`)
	second := pageOf(2, `"event":"request","request":"r3"`, ended)
	first.More = true
	second.More = true
	first.SilentNodes.NodeId = []string{"b"}
	first.Gaps.Gap = []kms.AuditGap{{Stream: "a/uses", From: 3, To: 3, Why: auditsearch.GapCorrupt}}
	s, stdout, stderr, _ := scriptedSession(t, first, second)
	found := &searchRun{Session: s, limit: 2, pendingWrites: map[string]int{}}
	if err := found.fetchAll(t.Context(), s.SearchAudit(kms.AuditQuery{}, s.Warn)); err != nil {
		t.Fatal(err)
	}
	if err := found.finish(); clierr.ExitCode(err) != clierr.ExitVerification {
		t.Errorf("the search returned %v, want a failed verification", err)
	}
	const want = `TIME (UTC)           WHO  FROM  ACTION      KEY  OUTCOME  REQUEST  DETAILS
2026-12-25 08:00:00  ann  a     DisableKey  -    OK       r1       context=\u001b[2J reason="a\u202e b"
2026-12-25 08:00:00  ann  a     DisableKey  -    begun    r2
`
	if stdout.String() != want {
		t.Errorf("the table is\n%swant\n%s", stdout, want)
	}
	for _, message := range []string{"a/uses, record 3: corrupt", "only the first 2"} {
		if !strings.Contains(stderr.String(), message) {
			t.Errorf("stderr is %q, want it to contain %q", stderr, message)
		}
	}
}

// FuzzTailedTexts passes arbitrary text to the parsers of flags and audit records. Any accepted record must print
// as one table row, without escape characters.
func FuzzTailedTexts(f *testing.F) {
	f.Add(tailedLine(1, `"request":"r","keys":[{"rows":1}],"cursor":"`+tailedChain+`:1:2"`))
	f.Add("30d")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parseAfterFlag(text, strings.NewReader(""))
		kms.ParseAuditTime(text, time.Now())
		if l, err := kms.ParseAuditRecord(text); err == nil {
			var table bytes.Buffer
			writeTable(new(cliout.Printer), &table, []kms.AuditRecord{l})
			if strings.Count(table.String(), "\n") != 2 || strings.Contains(table.String(), "\x1b") {
				t.Errorf("the table is %q, want a header and one row without escape characters", table.String())
			}
		}
	})
}

// writeLog keeps the text of each write.
type writeLog []string

func (w *writeLog) Write(text []byte) (int, error) {
	*w = append(*w, string(text))
	return len(text), nil
}

func TestTailWritesWholeRecordsInSmallBatches(t *testing.T) {
	const count = 100
	first := pageOf(0, slices.Repeat([]string{`"event":"request"`}, count)...)
	first.More = true
	s, _, _, _ := scriptedSession(t, first, pageOf(count))
	var writes writeLog
	s.Out = &writes
	if err := (&tailRun{Session: s}).run(t.Context(), s.SearchAudit(kms.AuditQuery{}, s.Warn)); err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(strings.Join(writes, ""), "\n"); lines != count || len(writes) > count/10 {
		t.Errorf("got %d records in %d writes; want %d in at most %d", lines, len(writes), count, count/10)
	}
	for _, text := range writes {
		if len(text) > maxWriteBytes || !strings.HasSuffix(text, "\n") {
			t.Errorf("got the write %q; want whole records of at most %d bytes", text, maxWriteBytes)
		}
	}
}
