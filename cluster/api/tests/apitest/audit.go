package apitest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/memdir"
)

// Every server of a harness writes an audit log, and the harness checks every response against that log.

// auditNode is the fake node behind one server's audit recorder.
type auditNode struct {
	keyring      *crypto.Keyring // the region's original keyring; a test may give the region another one
	region       *Region
	id, dir      string
	peerHandlers sync.Map // the handlers of queries from other nodes, by node.Topic

	mu    sync.Mutex
	read  map[string]int64         // bytes read from each file, or -1 once a compressed file has been read
	lines map[string][]AuditRecord // the records read so far, by request id
	chain *os.File                 // the directory that holds the log files
	names []string                 // the directory's file names when it was last listed
	tails []auditTail
}

// auditTail is an open audit log file to which the server may still append records.
type auditTail struct {
	file *os.File
	name string // the file's key in auditNode.read
	kind auditlog.Kind
}

// AuditRecord is a record of the audit log, with the file that holds it.
type AuditRecord struct {
	File                               auditlog.Kind
	Event, Request, Action, Outcome    string
	Who, From, Key, Version, Alias     string
	Reason, Command, Change, Made, Raw string
	Parameter, Problem                 string
	AccessKey                          string            `json:"access_key"`
	SourceContext                      map[string]string `json:"source_context"`
	Context, Params                    map[string]string
	Keys                               []AuditRecordKey
	Items                              int
	ItemGroups                         []AuditRecord `json:"item_groups"`
}

// PerGroup splits the audit record of a batch call into one record for each group of items that it lists.
func (l AuditRecord) PerGroup() (records []AuditRecord) {
	if len(l.ItemGroups) == 0 {
		return []AuditRecord{l}
	}
	for _, group := range l.ItemGroups {
		l.Items = group.Items
		l.Context = group.Context
		l.SourceContext = group.SourceContext
		records = append(records, l)
	}
	return records
}

type AuditRecordKey struct {
	Key, Version  string
	Rows, Refused int
}

// auditNodes maps each recorder to its node.
var auditNodes sync.Map

func (r *Region) newRecorder(tb testing.TB) *audit.Recorder {
	tb.Helper()
	n := &auditNode{
		region: r, keyring: r.Keyring, dir: memdir.New(tb), read: map[string]int64{}, lines: map[string][]AuditRecord{},
	}
	r.mu.Lock()
	n.id = "hz-" + strconv.Itoa(len(r.trails)+1)
	r.trails = append(r.trails, n)
	r.mu.Unlock()
	recorder := audit.New(audit.Config{
		Region:    r.ID,
		Interval:  time.Hour,
		Sample:    rate.NewLimiter(rate.Inf, 0),
		UserBurst: math.MaxInt32,
		// Use small files. With the default size, each of the many servers in these tests would allocate and clear 16 MiB
		// of memory.
		Config: auditlog.Config{Dir: n.dir, Node: n.id, Now: r.Now, FileBytes: 512 << 10},
	})
	if err := recorder.Start(n); err != nil {
		tb.Fatal(err)
	}
	auditNodes.Store(recorder, n)
	tb.Cleanup(func() {
		auditNodes.Delete(recorder)
		n.closeTails()
		_ = n.chain.Close() // The error is ignored, because n.chain is nil if the server got no request.
		if err := recorder.Abort(); err != nil {
			tb.Error(err)
		}
	})
	return recorder
}

func (n *auditNode) Incarnation() []byte { return []byte("disk") }

func (n *auditNode) HandlePeerQuery(t node.Topic, m node.PeerQueryHandler) {
	n.peerHandlers.Store(t, m)
}
func (n *auditNode) WithWatchdog(_ string, call func() error) error { return call() }

func (n *auditNode) Derive(p crypto.Purpose) (crypto.Secret, error) {
	return n.keyring.Derive(p)
}

func (n *auditNode) members() []*auditNode {
	n.region.mu.Lock()
	defer n.region.mu.Unlock()
	return n.region.trails
}

func (n *auditNode) MemberIDs() (ids []string) {
	for _, m := range n.members() {
		ids = append(ids, m.id)
	}
	return ids
}

func (n *auditNode) QueryPeer(ctx context.Context, id string, topic node.Topic, question []byte) ([]byte, error) {
	for _, m := range n.members() {
		if handler, ok := m.peerHandlers.Load(topic); ok && m.id == id {
			return handler.(node.PeerQueryHandler)(ctx, question)
		}
	}
	return nil, errors.New("no answer")
}

func (n *auditNode) ReadWith(_ context.Context, _ node.ReadOptions, f func(*store.View) error) error {
	_, err := store.FromView(n.region.Store, func(v *store.View) (any, error) { return nil, f(v) })
	return err
}

// AuditRecordsOf returns the audit records of a request that the server has responded to.
func AuditRecordsOf(tb testing.TB, s *api.Server, r Reply) []AuditRecord {
	tb.Helper()
	found, _ := auditNodes.Load(s.Parts().Config.Audit)
	n := found.(*auditNode)
	n.mu.Lock()
	defer n.mu.Unlock()
	err := n.followNewFiles()
	for _, tail := range n.tails {
		text, errRead := io.ReadAll(io.NewSectionReader(tail.file, n.read[tail.name], 1<<30))
		text = text[:bytes.LastIndexByte(text, '\n')+1]
		n.read[tail.name] += int64(len(text))
		err = errors.Join(err, errRead, n.addRecords(text, tail.kind))
	}
	if err != nil {
		tb.Fatal(err)
	}
	return n.lines[r.Header.Get("X-Acs-Request-Id")]
}

// followNewFiles opens the uncompressed log files, and reads the remaining records of the compressed ones. It does
// nothing if the log directory is unchanged.
//
// Files stay open between requests, because each open slows "go test" down: it checks every path that a test has
// opened, even when it reuses a cached result.
func (n *auditNode) followNewFiles() error {
	if n.chain == nil {
		chains, err := auditlog.ListChains(n.dir)
		if err != nil {
			return err
		}
		if n.chain, err = os.Open(filepath.Join(n.dir, chains[0])); err != nil {
			return err
		}
	}
	_, errSeek := n.chain.Seek(0, io.SeekStart)
	names, err := n.chain.Readdirnames(0)
	if err = errors.Join(err, errSeek); err != nil || slices.Equal(names, n.names) {
		return err
	}
	n.names = names
	n.closeTails()
	for _, kind := range auditlog.Kinds {
		files, errFiles := auditlog.ListFiles(n.chain.Name(), kind)
		err = errors.Join(err, errFiles)
		for _, f := range auditlog.DedupFiles(files) {
			err = errors.Join(err, n.follow(f, kind))
		}
	}
	return err
}

// follow opens a log file and adds it to n.tails. If the file has been compressed, it reads the file's remaining
// records instead.
func (n *auditNode) follow(f auditlog.File, kind auditlog.Kind) error {
	name := string(kind) + strconv.FormatUint(f.First, 10)
	if n.read[name] < 0 {
		return nil
	}
	if !f.IsCompressed() {
		if file, err := os.Open(f.Path); err == nil {
			n.tails = append(n.tails, auditTail{file, name, kind})
			return nil
		}
	}
	text, err := f.Read()
	if err != nil {
		return err
	}
	text = text[n.read[name]:]
	n.read[name] = -1
	return n.addRecords(text, kind)
}

func (n *auditNode) closeTails() {
	for _, tail := range n.tails {
		_ = tail.file.Close() // It was only read.
	}
	n.tails = nil
}

func (n *auditNode) addRecords(text []byte, kind auditlog.Kind) (err error) {
	for raw := range bytes.Lines(text) {
		l := AuditRecord{File: kind, Raw: string(raw)}
		parsed, errLine := auditlog.ParseRecord(raw)
		err = errors.Join(err, errLine, parsed.Body.Decode(&l))
		if l.Request != "" {
			n.lines[l.Request] = append(n.lines[l.Request], l)
		}
	}
	return err
}

// checkAuditRecords checks the audit records of the request that got the given response. A request has either a single
// record, or one record for each Raft command that it proposed and then a final one. The outcome in the last record
// must match the response.
func checkAuditRecords(tb testing.TB, s *api.Server, r Reply) {
	tb.Helper()
	if _, ours := auditNodes.Load(s.Parts().Config.Audit); !ours || s.Parts().Config.Audit.Err() != nil {
		return
	}
	records := AuditRecordsOf(tb, s, r)
	if len(records) == 0 {
		tb.Errorf("the audit log has no record for the response %.200s", r.Raw)
		return
	}
	if items := r.Items(); len(items) > 0 {
		checkItemRecords(tb, items, records)
		return
	}
	want := AuditRecord{Event: auditsearch.EventRequest, File: auditlog.Uses, Outcome: r.Code}
	last := records[len(records)-1]
	for _, l := range records[:len(records)-1] {
		want.Event = auditsearch.EventEnded
		want.File = auditlog.Changes
		if l.Event != auditsearch.EventBegun || l.File != auditlog.Changes || l.Command == "" {
			tb.Errorf("the record %s precedes the request's last one; want the start of a command, in the file of changes",
				l.Raw)
		}
	}
	if r.Code == "" {
		want.Outcome = auditsearch.OutcomeOK
	} else if strings.Contains(r.Raw, "The outcome of this write is unknown") {
		want.Outcome = auditsearch.OutcomeUnknown
	} else if strings.HasPrefix(last.Outcome, "PROBE_") {
		want.Outcome = actions.ProbeOutcome(r.Code)
	}
	if last.Event != want.Event || last.Outcome != want.Outcome || last.File != want.File && r.Code != "" {
		tb.Errorf("the response %.200s has the record %s in the file of %s; want the event %s with the outcome %s, in %s",
			r.Raw, last.Raw, last.File, want.Event, want.Outcome, want.File)
	}
}

// checkItemRecords requires that the audit records and the response of a batch have the same number of items for each
// outcome (success or an error code).
func checkItemRecords(tb testing.TB, items []Reply, records []AuditRecord) {
	tb.Helper()
	responded := map[string]int{}
	recorded := map[string]int{}
	for _, item := range items {
		responded[cmp.Or(item.Code, auditsearch.OutcomeOK)]++
	}
	for _, l := range records {
		recorded[l.Outcome] += l.Items
	}
	if !maps.Equal(recorded, responded) {
		tb.Errorf("the audit log counts %v, but the response has %v", recorded, responded)
	}
}
