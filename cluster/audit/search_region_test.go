package audit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/memdir"
)

// searchRegion is a region whose nodes have only an audit Recorder, with real log files. Its clock advances by 100 ms
// each time it is read.
type searchRegion struct {
	testing.TB
	fileBytes   int64
	keepUses    int64
	syncsAlways bool
	clock       atomic.Int64
	leaderless  atomic.Bool
	written     []string // the ids of the requests written so far, in order

	mu    sync.Mutex
	nodes map[string]*searchNode // the members
}

type searchNode struct {
	*Recorder
	region   *searchRegion
	id, dir  string
	disk     byte
	away     atomic.Bool
	handlers sync.Map
}

func newSearchRegion(tb testing.TB, ids ...string) *searchRegion {
	r := &searchRegion{TB: tb, fileBytes: 100 << 10, keepUses: 1 << 40, nodes: map[string]*searchNode{}}
	r.clock.Store(time.Date(2026, 12, 25, 8, 0, 0, 0, time.UTC).UnixNano())
	for _, id := range ids {
		r.start(id, memdir.New(tb), 1)
	}
	return r
}

func (r *searchRegion) now() time.Time {
	return time.Unix(0, r.clock.Add(int64(100*time.Millisecond))).UTC()
}

// start starts or restarts a member, with its audit log in the given directory. The parameter disk is a number that
// identifies the member's data directory. With a new number, the audit log begins a new hash chain.
func (r *searchRegion) start(id, dir string, disk byte) *searchNode {
	r.remove(id)
	n := &searchNode{region: r, id: id, dir: dir, disk: disk}
	n.Recorder = New(Config{
		Config: auditlog.Config{
			Dir: dir, Node: id, FileBytes: r.fileBytes, KeepUses: r.keepUses, SyncAlways: r.syncsAlways, Now: r.now,
		},
		Region:   "r",
		Interval: time.Hour,
	})
	r.mu.Lock()
	r.nodes[id] = n
	r.mu.Unlock()
	r.must(n.Start(n))
	n.stop() // The tests trigger checkpoints and compression themselves.
	n.running.Wait()
	r.Cleanup(func() { r.must(n.Abort()) })
	return n
}

func (r *searchRegion) remove(id string) {
	if n := r.node(id); n != nil {
		r.must(n.Close())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.nodes, id)
}

func (r *searchRegion) node(id string) *searchNode {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes[id]
}

func (r *searchRegion) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (n *searchNode) Incarnation() []byte { return []byte{0, 0, 0, n.disk} }

func (n *searchNode) MemberIDs() []string {
	n.region.mu.Lock()
	defer n.region.mu.Unlock()
	return slices.Sorted(maps.Keys(n.region.nodes))
}

func (n *searchNode) HandlePeerQuery(topic node.Topic, m node.PeerQueryHandler) {
	n.handlers.Store(topic, m)
}

func (n *searchNode) QueryPeer(ctx context.Context, id string, topic node.Topic, question []byte) ([]byte, error) {
	if other := n.region.node(id); other != nil && !other.away.Load() {
		if m, ok := other.handlers.Load(topic); ok {
			response, err := m.(node.PeerQueryHandler)(ctx, question)
			if len(response) > 1<<20-1<<10 {
				n.region.Errorf("a response of %d bytes is too long for a message", len(response))
			}
			return response, err
		}
	}
	return nil, errors.New("away")
}

func (n *searchNode) ReadWith(context.Context, node.ReadOptions, func(*store.View) error) error {
	if n.region.leaderless.Load() {
		return node.ErrUnavailable
	}
	return nil
}

func (n *searchNode) Derive(crypto.Purpose) (crypto.Secret, error) { return make([]byte, 32), nil }

func (n *searchNode) WithWatchdog(_ string, call func() error) error { return call() }

// write writes the audit records of the given number of requests. The last argument is the number of extra bytes in
// each.
func (r *searchRegion) write(id string, kind auditlog.Kind, count, padding int) {
	r.Helper()
	for range count {
		request := fmt.Sprintf("%s-%d", id, len(r.written))
		r.written = append(r.written, request)
		body := auditlog.Fields{}.Event(auditsearch.EventRequest).Text("request", request)
		r.must(r.node(id).log.Write(kind, body.Text("reason", strings.Repeat("x", padding))))
	}
	r.must(r.node(id).log.Maintain())
}

func (r *searchRegion) files(id string, kind auditlog.Kind) []auditlog.File {
	n := r.node(id)
	r.must(n.log.Maintain())
	files, err := auditlog.ListFiles(filepath.Join(n.dir, n.log.Chain()), kind)
	r.must(err)
	return files
}

// searchResults is all pages of a query, combined.
type searchResults struct {
	SearchPage
	requests []string
	cursors  []auditsearch.Cursor // the position after each record
	pages    int
}

// search sends the query to the first node, and returns the matching audit records of requests, from all pages. Between
// pages, it encodes the pagination cursor and parses it again.
func (r *searchRegion) search(q Query) (f searchResults) {
	r.Helper()
	q.Filter.Requests = true
	for f.More = true; f.More; f.pages++ {
		p, err := r.node("a").Search(r.Context(), q)
		r.must(err)
		if f.pages > 1000 {
			r.Fatalf("the search has not ended after 1,000 pages, at %s", p.Next)
		}
		size, at := 0, p.Start
		for _, text := range p.Records {
			l, err := auditlog.ParseRecord([]byte(text + "\n"))
			r.must(err)
			at = at.Clone()
			size += len(text)
			at.Positions[l.Stream] = l.Number
			f.requests = append(f.requests, requestIDOf(l.Body))
			f.cursors = append(f.cursors, at)
		}
		if size > auditsearch.MaxPageBytes {
			r.Errorf("a page has %d bytes; want at most auditsearch.MaxPageBytes", size)
		}
		q.After, err = auditsearch.ParseCursor(p.Next.String())
		r.must(err)
		q.Last = 0
		f.More = p.More
		f.Next = q.After
		f.Unreachable = p.Unreachable
		f.Gaps = append(f.Gaps, p.Gaps...)
	}
	return f
}

// finds checks that a query returns the audit records of exactly the given requests, and reports the given number of
// gaps in the log.
func (r *searchRegion) finds(q Query, requests []string, gaps int) searchResults {
	r.Helper()
	f := r.search(q)
	if !slices.Equal(f.requests, requests) || len(f.Gaps) != gaps {
		r.Fatalf("after %q: found %v with gaps %v, want %v with %d", q.After, f.requests, f.Gaps, requests, gaps)
	}
	return f
}

// change replaces text in an uncompressed file.
func (r *searchRegion) change(f auditlog.File, old, with string) {
	text, err := os.ReadFile(f.Path)
	r.must(err)
	r.must(os.WriteFile(f.Path, []byte(strings.ReplaceAll(string(text), old, with)), 0o600))
}
