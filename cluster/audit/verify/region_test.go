package verify

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"meridian/cluster/audit/auditlog"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

var nodes = []string{"n1", "n2", "n3"}

// reportDigest is the SHA-256 of the line "report".
const reportDigest = "331d26d6d8f862e46ba900811be8a7a1e4dbaa229b14c99becfd5e5151490d95"

// region writes audit logs as nodes do. It is deterministic: the same calls produce the same bytes.
type region struct {
	dir  string
	now  time.Time
	key  *auditlog.SigningKey
	boot string
	logs map[string]*auditlog.Log
	kept [][]auditlog.Checkpoint // the checkpoints that an auditor has saved after each round
}

func newRegion(dir string, seed byte) *region {
	r := &region{dir: dir, now: time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC), boot: "first", logs: map[string]*auditlog.Log{}}
	r.key = must.Get(auditlog.NewSigningKey("cn-test", bytes.Repeat([]byte{seed}, 32)))
	for _, node := range nodes {
		r.open(node, 1)
	}
	return r
}

func (r *region) open(node string, disk byte) {
	r.logs[node] = must.Get(auditlog.Open(auditlog.Config{
		Dir: filepath.Join(r.dir, node), Node: node, Incarnation: []byte{disk, 0, 0, 0},
		KeepChanges: auditlog.MinKeepChanges, FileBytes: 2500, BootID: r.boot,
		Key:       func() *auditlog.SigningKey { return r.key },
		Members:   func() []string { return nodes },
		Now:       func() time.Time { return r.now },
		FreeBytes: func(string) (uint64, error) { return 1 << 40, nil },
	}))
}

func request(who string) auditlog.Fields {
	return auditlog.Fields{}.Event("request").Text("who", who)
}

// round makes each node write two audit records: one of a change, and one of a key use. Each node then signs
// checkpoints, and sends them to the other nodes. whoAtN1 is the caller that n1's record of the change names.
func (r *region) round(whoAtN1 string) {
	r.now = r.now.Add(time.Minute)
	var signed []auditlog.Checkpoint
	for _, node := range nodes {
		t, who := r.logs[node], "alice"
		if node == "n1" {
			who = whoAtN1
		}
		must.Do(t.Write(auditlog.Changes, request(who)))
		must.Do(t.Write(auditlog.Uses, request("alice")))
		must.Do(t.Checkpoint())
		ofAnotherChain := func(c auditlog.Checkpoint) bool { return c.Stream.Chain != t.Chain() }
		signed = append(signed, slices.DeleteFunc(t.LatestCheckpoints(), ofAnotherChain)...)
	}
	for _, t := range r.logs {
		must.Do(t.AddCheckpoints(signed))
		must.Do(t.Maintain())
	}
	r.kept = append(r.kept, signed)
}

// writeGroup makes a node write several records together, so that they share one hash. To make the records queue up, it
// renames the log's directory for a while, which keeps the node from creating its next file.
func (r *region) writeGroup(node string) {
	t := r.logs[node]
	dir := filepath.Join(t.Dir(), t.Chain())
	must.Do(os.Rename(dir, dir+"-away"))
	for t.WriteOrQueue(auditlog.Uses, request(strings.Repeat("b", 1500))) == nil {
	}
	for range 2 {
		if t.WriteOrQueue(auditlog.Uses, request("carol")) == nil {
			panic("a record was written although its directory is missing")
		}
	}
	must.Do(os.Rename(dir+"-away", dir))
	must.Do(t.Maintain())
}

func (r *region) close() *region {
	for _, t := range r.logs {
		must.Do(t.Close())
	}
	return r
}

// writeSampleRegion writes sample audit logs for three nodes, in three rounds. The seed selects the signing key, and
// the last parameter is the name of the caller in one of n1's records. The logs include compressed files. On n2, three
// records share one hash. On n3, a record holds the digest of a report, and retention has removed a file.
//
// One record contains the directory's path, so samples that are compared must be written to the same path. To free that
// path, the function returns a copy, and removes the directory.
func writeSampleRegion(t testing.TB, dir string, seed byte, who string) *region {
	defer func() { must.Do(os.RemoveAll(dir)) }()
	r := newRegion(dir, seed)
	r.round("alice")
	r.now = r.now.Add(72 * time.Hour)
	r.writeGroup("n2")
	ended := auditlog.Fields{}.Event("ended").Text("action", "RecordReport").Text("who", "dora")
	ended = append(append(ended.Name("params"), '{').Text("Digest", reportDigest), '}')
	must.Do(r.logs["n3"].Write(auditlog.Changes, slices.Clone(ended).Text("outcome", "Forbidden")))
	must.Do(r.logs["n3"].Write(auditlog.Changes, ended.Text("outcome", "OK")))
	r.round(who)
	must.Do(r.logs["n3"].Trim(r.now))
	r.round("alice")
	return r.close().copy(t)
}

func (r *region) chainDir(node string) string {
	return filepath.Join(r.dir, node, r.logs[node].Chain())
}

func (r *region) stream(node string, kind auditlog.Kind) string {
	return auditlog.Stream{Chain: r.logs[node].Chain(), Kind: kind}.String()
}

func (r *region) files(node string, kind auditlog.Kind) []auditlog.File {
	return must.Get(auditlog.ListFiles(r.chainDir(node), kind))
}

// verify verifies the region's logs for an auditor who has saved the checkpoints of the given rounds, counted from 0.
func (r *region) verify(rounds ...int) *Result {
	o := Options{Reports: []string{reportDigest}}
	for _, round := range rounds {
		o.Checkpoints = append(o.Checkpoints, r.kept[round]...)
	}
	return verifyDirs(o, r.dir)
}

// copy returns a copy of the region that a test may tamper with.
func (r *region) copy(t testing.TB) *region {
	c := *r
	c.dir = memdir.New(t)
	must.Do(os.CopyFS(c.dir, os.DirFS(r.dir)))
	return &c
}

func recordsOf(f auditlog.File) [][]byte { return slices.Collect(bytes.Lines(must.Get(f.Read()))) }

var encoder = must.Get(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1)))

func writeRecords(f auditlog.File, lines ...[]byte) {
	text := slices.Concat(lines...)
	if f.IsCompressed() {
		text = encoder.EncodeAll(text, nil)
	}
	must.Do(os.WriteFile(f.Path, text, 0o600))
}

// withCRC recomputes the CRC of a record.
func withCRC(line []byte) []byte {
	text := line[:bytes.LastIndex(line, []byte(`,"crc":"`))]
	return fmt.Appendf(nil, `%s,"crc":"%08x"}`+"\n", text, crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli)))
}

// rehash applies edit to each record in the audit log files, and recomputes the CRCs and the hash chain. The files must
// start at record 1.
func rehash(files []auditlog.File, edit func(number uint64, line []byte) []byte) {
	var hash auditlog.Hash
	var group []byte
	for _, f := range files {
		lines := recordsOf(f)
		for i := range lines {
			lines[i] = withCRC(edit(f.First+uint64(i), lines[i]))
			l := must.Get(auditlog.ParseRecord(lines[i]))
			if l.HashedBytes == 0 {
				group = append(group, lines[i]...)
				continue
			}
			hash, group = auditlog.GroupHash(hash, append(group, lines[i][:l.HashedBytes]...)), nil
			lines[i] = withCRC(bytes.Replace(lines[i], []byte(`"hash":"`+l.Hash.String()), []byte(`"hash":"`+hash.String()), 1))
		}
		writeRecords(f, lines...)
	}
}
