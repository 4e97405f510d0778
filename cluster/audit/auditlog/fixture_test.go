package auditlog

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/store/storetest/must"
)

// node is an open audit Log with a fake clock and fake free disk space. Setting its field "sealed" simulates a sealed
// node, which has no signing key.
type node struct {
	*Log
	tb     testing.TB
	config Config
	clock  atomic.Int64
	free   atomic.Uint64
	sealed atomic.Bool
}

func testKey(tb testing.TB, seed byte) *SigningKey {
	tb.Helper()
	k, err := NewSigningKey("cn-test-1", bytes.Repeat([]byte{seed}, 32))
	must.OK(tb, err)
	return k
}

func newNode(tb testing.TB, id string, changes ...func(*Config)) *node {
	tb.Helper()
	n, key := &node{tb: tb}, testKey(tb, 1)
	n.clock.Store(time.Date(2026, 12, 25, 8, 0, 0, 0, time.UTC).UnixNano())
	n.free.Store(1 << 40)
	n.config = Config{
		Dir: filepath.Join(tb.TempDir(), "audit"), Node: id, Incarnation: []byte("disk"), FileBytes: 4 << 10, BootID: "first",
		Now:       n.now,
		FreeBytes: func(string) (uint64, error) { return n.free.Load(), nil },
		Members:   func() []string { return []string{"a", "b"} },
		Key: func() *SigningKey {
			if n.sealed.Load() {
				return nil
			}
			return key
		},
	}
	for _, change := range changes {
		change(&n.config)
	}
	n.open()
	tb.Cleanup(func() { _ = n.Abort() }) // The test may have closed the log already.
	return n
}

func (n *node) now() time.Time { return time.Unix(0, n.clock.Load()).UTC() }

func (n *node) open() {
	n.tb.Helper()
	var err error
	n.Log, err = Open(n.config)
	must.OK(n.tb, err)
}

func (n *node) chainDir() string { return filepath.Join(n.config.Dir, n.Chain()) }

func useEvent(text string) Fields { return Fields{}.Event("use").Text("text", text) }

// fill writes records of about 300 bytes each.
func (n *node) fill(kind Kind, lines int) {
	n.tb.Helper()
	for range lines {
		must.OK(n.tb, n.Write(kind, useEvent(strings.Repeat("x", 100))))
	}
}

func (n *node) files(kind Kind) []File {
	n.tb.Helper()
	files, err := ListFiles(n.chainDir(), kind)
	must.OK(n.tb, err)
	return files
}

// records returns the stored audit records of a kind. It fails the test unless their numbers and their hash chain are
// unbroken, from record 1 or from the point up to which old records were removed.
func (n *node) records(kind Kind) (all []Record) {
	n.tb.Helper()
	held, err := ReadCheckpoints(n.chainDir())
	must.OK(n.tb, err)
	var number uint64
	var hash Hash
	for _, c := range held {
		if c.RemovalReason != "" && c.Stream == (Stream{n.Chain(), kind}) {
			number, hash = c.LastRecord, c.Hash
		}
	}
	for _, f := range n.files(kind) {
		text, err := f.Read()
		must.OK(n.tb, err)
		if f.First != number+1 {
			n.tb.Fatalf("%s follows record %d; want it to begin with record %v", f.Path, number, number+1)
		}
		group, at := 0, 0
		for raw := range bytes.Lines(text) {
			l, err := ParseRecord(raw)
			number++
			if err != nil || l.Number != number {
				n.tb.Fatalf("parsing %q gave record %d, %v; want record %d", raw, l.Number, err, number)
			}
			if l.HashedBytes > 0 && l.Hash != GroupHash(hash, text[group:at+l.HashedBytes]) {
				n.tb.Fatalf("the hash of record %d does not continue the chain: %q", number, raw)
			}
			at += len(raw)
			if l.HashedBytes > 0 {
				hash, group = l.Hash, at
			}
			all = append(all, l)
		}
		if group != len(text) {
			n.tb.Fatalf("%s ends within a group", f.Path)
		}
	}
	return all
}

// eventFields has the fields of the records that the audit log writes about itself, such as the start of a hash chain.
type eventFields struct {
	Why, Cause, Note     string
	After, Seen, Refused uint64
	AfterCrash           bool `json:"after_crash"`
}

func (n *node) events(kind Kind, event string) (all []eventFields) {
	n.tb.Helper()
	for _, l := range n.records(kind) {
		if l.Body.IsEvent(event) {
			all = append(all, eventFields{})
			must.OK(n.tb, l.Body.Decode(&all[len(all)-1]))
		}
	}
	return all
}

// wantChainBegan checks the reason that the audit log has recorded for starting its current hash chain.
func (n *node) wantChainBegan(want string) {
	n.tb.Helper()
	if got := n.events(Changes, EventBegan)[0].Why; got != want {
		n.tb.Errorf("the chain began for the reason %q; want %q", got, want)
	}
}

func edit(tb testing.TB, path string, change func([]byte) []byte) {
	tb.Helper()
	text, err := os.ReadFile(path)
	must.OK(tb, err)
	must.OK(tb, os.WriteFile(path, change(text), 0o600))
}

func copyOf(tb testing.TB, dir string) string {
	tb.Helper()
	to := filepath.Join(tb.TempDir(), "audit")
	must.OK(tb, os.CopyFS(to, os.DirFS(dir)))
	return to
}
