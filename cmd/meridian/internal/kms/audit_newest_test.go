package kms

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
)

const recordsPerPage = 300

var (
	logStart   = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC) // in the future, as if the node's clock were ahead
	testLimits = AuditLimits{Rows: 100, Requests: 32, Time: time.Hour}
)

// testLog is the audit log of a fake node, which filters searches only by time and action.
type testLog struct {
	records  []AuditRecord // oldest first
	maxScan  int           // if set, how many records one request examines
	silentAt int64         // if n > 0, the response to request n reports another node as unreachable
	requests atomic.Int64
}

// fill adds count records of an action. The first is at logStart plus offset, and the others follow at the interval.
func (l *testLog) fill(action string, count int, offset, interval time.Duration) *testLog {
	for i := range count {
		l.records = append(l.records, AuditRecord{
			Time:    formatAuditTime(logStart.Add(offset + time.Duration(i)*interval)),
			Event:   "request",
			Request: strconv.Itoa(len(l.records)),
			Action:  action,
		})
	}
	return l
}

func (l *testLog) page(r *http.Request) (page AuditPage) {
	if l.requests.Add(1) == l.silentAt {
		page.SilentNodes.NodeId = []string{"b"}
	}
	byTime := func(record AuditRecord, at string) int { return strings.Compare(record.Time, at) }
	first, _ := slices.BinarySearchFunc(l.records, r.FormValue("Since"), byTime)
	if position, err := strconv.Atoi(r.FormValue("Cursor")); err == nil {
		first = position
	} else if r.FormValue("Last") == "1" {
		first = len(l.records) - 1
	}
	until := r.FormValue("Until")
	action := r.FormValue("ActionName")
	for i := first; i < len(l.records) && (until == "" || l.records[i].Time < until); i++ {
		if len(page.Lines.Line) == recordsPerPage || l.maxScan > 0 && i-first == l.maxScan {
			page.More = true
			page.NextCursor = strconv.Itoa(i)
			break
		}
		if record := l.records[i]; action == "" || record.Action == action {
			page.Lines.Line = append(page.Lines.Line, fmt.Sprintf(`{"time":%q,"event":%q,"request":%q,"action":%q}`,
				record.Time, record.Event, record.Request, record.Action))
		}
	}
	return page
}

// serve returns a client of a node with this log.
func (l *testLog) serve(t *testing.T) *Client {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(l.page(r)); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(node.Close)
	conn, err := client.New(client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return &Client{Conn: conn}
}

// readNewest searches for calls of Decrypt since logStart. It omits the request with the id "own".
func readNewest(t *testing.T, region *Client, until string, limits AuditLimits) (AuditRows, error) {
	q := AuditQuery{ActionName: "Decrypt", Since: formatAuditTime(logStart), Until: until}
	isOwn := func(r *AuditRecord) bool { return r.Request == "own" }
	return region.SearchAudit(q, t.Errorf).ReadNewest(t.Context(), limits, isOwn)
}

func requestIDs(records []AuditRecord) (ids []string) {
	for _, record := range records {
		if record.Action == "Decrypt" {
			ids = append(ids, record.Request)
		}
	}
	return ids
}

// The API returns audit records oldest first. ReadNewest must find the newest 100 in a few requests, without paging
// through a log of up to 50,000 records.
func TestReadNewestFindsTheNewestInFewRequests(t *testing.T) {
	const burstInterval = 20 * time.Microsecond
	for _, c := range []struct {
		name        string
		log         *testLog
		maxRequests int64
	}{
		{"one page", new(testLog).fill("Decrypt", recordsPerPage, 0, time.Second), 1},
		{"one record more", new(testLog).fill("Decrypt", recordsPerPage+1, 0, time.Second), 4},
		{"steady load", new(testLog).fill("Decrypt", 50_000, 0, 10*time.Millisecond), 6},
		{"an old burst", new(testLog).fill("Decrypt", 50_000, 0, burstInterval).fill("Sign", 1, time.Hour, 0), 32},
	} {
		rows, err := readNewest(t, c.log.serve(t), "", testLimits)
		want := requestIDs(c.log.records)
		slices.Reverse(want)
		if got := requestIDs(rows.Records); err != nil || !slices.Equal(got, want[:testLimits.Rows]) {
			t.Errorf("%s: got %v and the error %v, want %v", c.name, got, err, want[:testLimits.Rows])
		}
		if got := c.log.requests.Load(); got > c.maxRequests {
			t.Errorf("%s: made %d requests, want at most %d", c.name, got, c.maxRequests)
		}
	}
}

// The test pages backward through a log with bursts, long gaps and many records with the same timestamp. It passes each
// result's Before as the next query's Until. Every matching record must appear exactly once, in order.
func TestReadNewestReachesEachRecordOnce(t *testing.T) {
	mixed := func() *testLog {
		return new(testLog).
			fill("Decrypt", 150, 0, time.Second).
			fill("Decrypt", 2*recordsPerPage+1, time.Hour, 0). // all at the same time
			fill("Sign", 3000, 2*time.Hour, time.Second).
			fill("Decrypt", 450, 24*time.Hour, time.Microsecond).
			fill("Decrypt", 3, 30*24*time.Hour, time.Minute)
	}
	for name, c := range map[string]struct {
		limits  AuditLimits
		maxScan int
	}{
		"the usual limits": {testLimits, 0},
		"few requests":     {AuditLimits{Rows: 100, Requests: 12, Time: time.Hour}, 0},
		"short scans":      {testLimits, 400},
	} {
		log := mixed()
		log.maxScan = c.maxScan
		region := log.serve(t)
		var got []string
		for until := ""; ; {
			log.requests.Store(0)
			rows, err := readNewest(t, region, until, c.limits)
			if err != nil {
				t.Fatalf("%s, until %q: %v", name, until, err)
			}
			if requests := log.requests.Load(); requests > int64(c.limits.Requests) {
				t.Fatalf("%s, until %q: made %d requests, want at most %d", name, until, requests, c.limits.Requests)
			}
			if until != "" && rows.Before >= until {
				t.Fatalf("%s, until %q: the search reached back to %q, want an earlier time", name, until, rows.Before)
			}
			got = append(got, requestIDs(rows.Records)...)
			until = rows.Before
			if until == "" {
				break
			}
		}
		slices.Reverse(got)
		if want := requestIDs(log.records); !slices.Equal(got, want) {
			t.Errorf("%s:\ngot  %v\nwant %v", name, got, want)
		}
	}
}

// ReadNewest searches backward from the newest record, in windows of time. Here the newest record is a call of Sign, long
// after the last Decrypt, so the first window has no match.
func TestReadNewestReportsAnIncompleteSearch(t *testing.T) {
	log := new(testLog).fill("Decrypt", 1000, 0, time.Second).fill("Sign", 1, time.Hour, 0)
	// Request 3 searches the newest time window. Its response reports another node as unreachable.
	log.silentAt = 3
	region := log.serve(t)

	t.Run("the time limit allows only one window", func(t *testing.T) {
		// AuditLimits.Time is zero, so the search stops after the first time window.
		rows, err := readNewest(t, region, "", AuditLimits{Rows: 100, Requests: 32})
		wantBefore := formatAuditTime(logStart.Add(time.Hour + time.Microsecond - firstWindow))
		if err != nil || len(rows.Records) > 0 || rows.Before != wantBefore {
			t.Errorf("got %d rows back to %q and the error %v, want none back to %s",
				len(rows.Records), rows.Before, err, wantBefore)
		}
	})
	t.Run("a node is unreachable", func(t *testing.T) {
		log.requests.Store(0)
		rows, err := readNewest(t, region, "", testLimits)
		if err != nil || !slices.Equal(rows.Unreachable, []string{"b"}) {
			t.Errorf("got the unreachable nodes %v and the error %v, want b", rows.Unreachable, err)
		}
	})
	t.Run("too many records have the same time", func(t *testing.T) {
		dense := new(testLog).fill("Decrypt", testLimits.Requests*recordsPerPage, time.Second, 0)
		if _, err := readNewest(t, dense.serve(t), "", testLimits); !errors.Is(err, errTooDense) {
			t.Errorf("got the error %v, want %v", err, errTooDense)
		}
	})
}

// A write request leaves several audit records, with the events "begun", "ended" and "settled". ReadNewest must return
// only the last of them. It must also omit the record of the search request itself, which has the id "own". Each string
// below is a record's event and its request id.
func TestReadNewestShowsOneRowForEachRequest(t *testing.T) {
	log := new(testLog).fill("Decrypt", 6, 0, time.Second)
	for i, text := range []string{
		"request read", "begun open", "begun write", "request own", "ended write", "settled write",
	} {
		log.records[i].Event, log.records[i].Request, _ = strings.Cut(text, " ")
	}
	rows, err := readNewest(t, log.serve(t), "", testLimits)
	var got []string
	for _, record := range rows.Records {
		got = append(got, record.Event+" "+record.Request)
	}
	want := []string{"settled write", "begun open", "request read"}
	if err != nil || !slices.Equal(got, want) || rows.Omitted != 1 || rows.Before != "" {
		t.Errorf("got %q with %d omitted, Before %q and the error %v; want %q with 1", got, rows.Omitted, rows.Before, err, want)
	}
}

// Twenty writes overlap at any time, so each page ends between the two records of some writes. Write 0 never ends.
func TestReadOlderDoesNotRepeatAWriteAsUnfinished(t *testing.T) {
	const writes, overlap = 400, 20
	log := new(testLog)
	record := func(event string, write int) {
		log.fill("Decrypt", 1, time.Duration(len(log.records))*time.Millisecond, 0)
		last := &log.records[len(log.records)-1]
		last.Event = event
		last.Request = strconv.Itoa(write)
	}
	for i := range writes + overlap {
		if i < writes {
			record("begun", i)
		}
		if i > overlap {
			record("ended", i-overlap)
		}
	}
	search := log.serve(t).SearchAudit(AuditQuery{Since: formatAuditTime(logStart)}, t.Errorf)
	events := map[string]int{}
	for before := ""; ; {
		rows, err := search.ReadOlder(t.Context(), before, testLimits, func(*AuditRecord) bool { return false })
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range rows.Records {
			events[row.Event]++
		}
		before = rows.Before
		if before == "" {
			break
		}
	}
	if want := map[string]int{"ended": writes - 1, "begun": 1}; !maps.Equal(events, want) {
		t.Errorf("the pages have the rows %v, want %v", events, want)
	}
}
