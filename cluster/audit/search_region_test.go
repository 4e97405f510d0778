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

	"meridian/cluster"
	"meridian/cluster/audit/auditlog"
	"meridian/crypto"
	"meridian/store"
)

// searched is a region of recorders with real trails, whose clock goes on by 100 ms each time that it is read.
type searched struct {
	testing.TB
	fileBytes  int64
	clock      atomic.Int64
	leaderless atomic.Bool
	written    []string // requests, in their order

	mu    sync.Mutex
	nodes map[string]*searchedNode // the members
}

type searchedNode struct {
	*Recorder
	region   *searched
	id, dir  string
	disk     byte
	away     atomic.Bool
	memories sync.Map
}

func newSearched(tb testing.TB, ids ...string) *searched {
	r := &searched{TB: tb, fileBytes: 100 << 10, nodes: map[string]*searchedNode{}}
	r.clock.Store(time.Date(2026, 12, 25, 8, 0, 0, 0, time.UTC).UnixNano())
	for _, id := range ids {
		r.start(id, tb.TempDir(), 1)
	}
	return r
}

func (r *searched) now() time.Time {
	return time.Unix(0, r.clock.Add(int64(100*time.Millisecond))).UTC()
}

// start makes a member, or puts another process in its place. On another disk that begins a chain.
func (r *searched) start(id, dir string, disk byte) *searchedNode {
	r.remove(id)
	n := &searchedNode{region: r, id: id, dir: dir, disk: disk}
	n.Recorder = New(Config{Config: auditlog.Config{Dir: dir, Node: id, FileBytes: r.fileBytes, KeepUses: 1 << 40, Now: r.now}, Region: "r", Interval: time.Hour})
	r.mu.Lock()
	r.nodes[id] = n
	r.mu.Unlock()
	r.must(n.Start(n))
	n.stop() // it signs and packs when a test says so
	n.running.Wait()
	r.Cleanup(func() { r.must(n.Abort()) })
	return n
}

func (r *searched) remove(id string) {
	if n := r.node(id); n != nil {
		r.must(n.Close())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.nodes, id)
}

func (r *searched) node(id string) *searchedNode {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes[id]
}

func (r *searched) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (n *searchedNode) Incarnation() []byte { return []byte{0, 0, 0, n.disk} }

func (n *searchedNode) MemberIDs() []string {
	n.region.mu.Lock()
	defer n.region.mu.Unlock()
	return slices.Sorted(maps.Keys(n.region.nodes))
}

func (n *searchedNode) SetMemory(topic cluster.Topic, m cluster.Memory) { n.memories.Store(topic, m) }

func (n *searchedNode) RecallAt(ctx context.Context, id string, topic cluster.Topic, question []byte) ([]byte, error) {
	if other := n.region.node(id); other != nil && !other.away.Load() {
		if m, ok := other.memories.Load(topic); ok {
			answer, err := m.(cluster.Memory)(ctx, question)
			if len(answer) > 1<<20-1<<10 {
				n.region.Errorf("an answer of %d bytes is too long for a message", len(answer))
			}
			return answer, err
		}
	}
	return nil, errors.New("away")
}

func (n *searchedNode) ReadWith(context.Context, cluster.ReadOptions, func(*store.View) error) error {
	if n.region.leaderless.Load() {
		return cluster.ErrUnavailable
	}
	return nil
}

func (n *searchedNode) Derive(crypto.Purpose) (crypto.Secret, error) { return make([]byte, 32), nil }

func (n *searchedNode) Watched(_ string, call func() error) error { return call() }

// write writes the lines of some requests, each with so many bytes more than it needs.
func (r *searched) write(id string, kind auditlog.Kind, count, padding int) {
	r.Helper()
	for range count {
		request := fmt.Sprintf("%s-%d", id, len(r.written))
		r.written = append(r.written, request)
		r.must(r.node(id).trail.Write(kind, auditlog.Members{}.Event(EventRequest).Text("request", request).Text("reason", strings.Repeat("x", padding))))
	}
	r.must(r.node(id).trail.Tend())
}

func (r *searched) files(id string, kind auditlog.Kind) []auditlog.File {
	n := r.node(id)
	r.must(n.trail.Tend())
	files, err := auditlog.Files(filepath.Join(n.dir, n.trail.Chain()), kind)
	r.must(err)
	return files
}

// found is all pages of a query.
type found struct {
	Page
	requests []string
	cursors  []Cursor // behind each line
	pages    int
}

// search asks the first member for requests. Its cursors go through their texts.
func (r *searched) search(q Query) (f found) {
	r.Helper()
	q.Filter.Requests = true
	for f.More = true; f.More; f.pages++ {
		p, err := r.node("a").Search(r.Context(), q)
		r.must(err)
		if f.pages > 1000 {
			r.Fatalf("no end at %s", p.Next)
		}
		size, at := 0, p.Start
		for _, text := range p.Lines {
			l, err := auditlog.ParseLine([]byte(text + "\n"))
			r.must(err)
			at, size = at.clone(), size+len(text)
			at.Lines[l.Stream] = l.Number
			f.requests, f.cursors = append(f.requests, requestOf(l.Body)), append(f.cursors, at)
		}
		if size > PageBytes {
			r.Errorf("a page has %d bytes", size)
		}
		q.After, err = ParseCursor(p.Next.String())
		r.must(err)
		f.More, f.Next, f.Silent, f.Gaps, q.Last = p.More, q.After, p.Silent, append(f.Gaps, p.Gaps...), 0
	}
	return f
}

// finds wants exactly some requests, and so many gaps.
func (r *searched) finds(q Query, requests []string, gaps int) found {
	r.Helper()
	f := r.search(q)
	if !slices.Equal(f.requests, requests) || len(f.Gaps) != gaps {
		r.Fatalf("after %q: found %v with gaps %v, want %v with %d", q.After, f.requests, f.Gaps, requests, gaps)
	}
	return f
}

// change rewrites a file that is not packed, in its place.
func (r *searched) change(f auditlog.File, old, with string) {
	text, err := os.ReadFile(f.Path)
	r.must(err)
	r.must(os.WriteFile(f.Path, []byte(strings.ReplaceAll(string(text), old, with)), 0o600))
}
