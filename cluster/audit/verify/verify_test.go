package verify

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

func verifyDirs(o Options, dirs ...string) *Result {
	return must.Get(Dirs(context.Background(), dirs, o))
}

func (r *Result) faults() []Finding { return r.Findings[:min(r.Faults, len(r.Findings))] }

func (r *Result) stream(name string) StreamResult {
	return r.Streams[slices.IndexFunc(r.Streams, func(s StreamResult) bool { return s.Name == name })]
}

// brief formats the kind, stream and record range of a finding for comparison.
func brief(kind Kind, stream string, first, last uint64) string {
	return fmt.Sprintf("%s %s %d-%d", kind, stream, first, last)
}

func briefs(findings []Finding) (all []string) {
	for _, f := range findings {
		all = append(all, brief(f.Kind, f.Stream, f.First, f.Last))
	}
	return all
}

// wantFaults requires that verification has failed with exactly the given findings, or has passed if none are given.
func wantFaults(t *testing.T, r *Result, want ...string) {
	t.Helper()
	if got := briefs(r.faults()); !slices.Equal(got, want) {
		t.Errorf("faults %q, want %q\n%v", got, want, r.faults())
	}
}

// wantNote expects a finding that does not make verification fail, and whose message contains the given text.
func wantNote(t *testing.T, r *Result, want, text string) {
	t.Helper()
	notes := r.Findings[len(r.faults()):]
	if i := slices.Index(briefs(notes), want); i < 0 || !strings.Contains(notes[i].Text, text) {
		t.Errorf("notes %q, want %s with %q", notes, want, text)
	}
}

func eachFile(r *region, do func(stream string, files []auditlog.File, i int)) {
	for _, node := range nodes {
		for _, kind := range auditlog.Kinds {
			files := r.files(node, kind)
			for i := range files {
				do(r.stream(node, kind), files, i)
			}
		}
	}
}

// Each record is tampered with in several ways. Verification must report exactly one fault, which locates the record.
func TestTamperingWithAnyRecordIsLocated(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	t.Parallel()
	r := writeSampleRegion(t, memdir.New(t), 1, "alice")
	quickStreams := []string{
		r.stream("n2", auditlog.Changes), r.stream("n2", auditlog.Uses), r.stream("n3", auditlog.Changes),
	}
	grouped := 0
	eachFile(r, func(stream string, files []auditlog.File, at int) {
		f := files[at]
		if !tier.Full() && !slices.Contains(quickStreams, stream) {
			return // The streams in quickStreams already contain every kind of record.
		}
		lines := recordsOf(f)
		defer writeRecords(f, lines...)
		node := filepath.Dir(f.Path)
		group := recordRange{f.First, 0}
		for i, line := range lines {
			n := f.First + uint64(i)
			try := func(act string, edited [][]byte, oneOf ...string) {
				writeRecords(f, edited...)
				if got := briefs(verifyDirs(Options{}, node).faults()); len(got) != 1 || !slices.Contains(oneOf, got[0]) {
					t.Errorf("%s/%d %s: faults %q, want one of %q", stream, n, act, got, oneOf)
				}
			}
			instead := func(with ...[]byte) [][]byte { return slices.Replace(slices.Clone(lines), i, i+1, with...) }
			changed := bytes.Replace(line, []byte(`"node":"n`), []byte(`"node":"m`), 1)
			try("changed", instead(changed), brief(Changed, stream, n, n))
			try("cut", instead(line[:len(line)/2], []byte("\n")), brief(Truncated, stream, n, n))
			try("cut with its line feed", instead(line[:len(line)/2]), brief(Truncated, stream, n, n))
			try("removed", instead(), brief(Missing, stream, n, n))
			try("doubled", instead(line, line), brief(Repeated, stream, n, n))
			try("followed by text", instead(line, []byte("{}\n")),
				brief(Inserted, stream, n, n), brief(Truncated, stream, n+1, n+1))
			// One hash covers a group of consecutive records, and only the last of them stores it. Find the group that
			// contains the current record.
			for j := i; group.last < n; j++ {
				if must.Get(auditlog.ParseRecord(lines[j])).HashedBytes > 0 {
					group = recordRange{n, f.First + uint64(j)}
				}
			}
			if group.count() > 1 {
				grouped++
			}
			// If the record's CRC is recomputed too, only the hash reveals the change. The fault must then name all the
			// records that this hash covers.
			try("changed with its sum", instead(withCRC(changed)), brief(Changed, stream, group.first, group.last))
			// Move the record to the end of the log's last file. If it is in that file already, move it to the start of the
			// file.
			if other := files[len(files)-1]; at+1 < len(files) {
				theirs := recordsOf(other)
				writeRecords(other, append(slices.Clone(theirs), line)...)
				try("moved", instead(), brief(Moved, stream, n, n), brief(Moved, stream, n+1, n+1))
				writeRecords(other, theirs...)
			} else if i > 0 {
				try("moved", append([][]byte{line}, instead()...), brief(Moved, stream, n, n), brief(Moved, stream, n-1, n-1))
			}
		}
	})
	if grouped == 0 {
		t.Error("no group has several records")
	}
	wantFaults(t, r.verify())
}

// Each audit file in turn is removed, renamed, duplicated, emptied or truncated, and swapped with its predecessor. Each
// time, verification must name the file or the range of its records.
func TestTamperingWithAnyFileIsLocated(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	t.Parallel()
	r := writeSampleRegion(t, memdir.New(t), 1, "alice")
	compressed := 0
	eachFile(r, func(stream string, files []auditlog.File, at int) {
		f := files[at]
		lines, stored := recordsOf(f), must.Get(os.ReadFile(f.Path))
		all := recordRange{f.First, f.First + uint64(len(lines)) - 1}
		want := func(kind Kind) {
			t.Helper()
			wantFaults(t, r.verify(2), brief(kind, stream, all.first, all.last))
		}
		must.Do(os.Remove(f.Path))
		want(Missing)
		renamed := strings.Replace(f.Path, "Z.jsonl", "Z.old", 1)
		must.Do(os.WriteFile(renamed, stored, 0o600))
		wantNote(t, r.verify(2), brief(UnknownFile, "", 0, 0), "not read")
		redated := filepath.Join(filepath.Dir(f.Path), strings.Replace(filepath.Base(f.Path), "-2026", "-2025", 1))
		must.Do(os.Rename(renamed, redated))
		want(Renamed)
		must.Do(os.WriteFile(f.Path, stored, 0o600))
		if got := briefs(r.verify(2).faults()); !slices.Contains(got, brief(Repeated, stream, all.first, all.last)) {
			t.Errorf("with %s duplicated, the faults are %q; want its records reported as repeated", f.Path, got)
		}
		must.Do(os.Remove(redated))
		writeRecords(f) // empties the file
		if !f.IsCompressed() {
			want(Missing)
		} else {
			compressed++
			must.Do(os.WriteFile(f.Path, stored[:len(stored)/2], 0o600))
			want(Unreadable)
		}
		if at > 0 {
			other := files[at-1]
			theirs := recordsOf(other)
			writeRecords(f, theirs...)
			writeRecords(other, lines...)
			faults := r.verify(2).faults()
			named := func(f auditlog.File) bool {
				return slices.ContainsFunc(faults, func(in Finding) bool { return in.File == f.Path })
			}
			if !named(f) || !named(other) {
				t.Errorf("with %s swapped with its predecessor, the faults are %v; want both files named", f.Path, faults)
			}
			writeRecords(other, theirs...)
		}
		writeRecords(f, lines...)
	})
	if compressed < len(nodes) {
		t.Errorf("%d files are compressed; want at least %d", compressed, len(nodes))
	}
}

// An auditor copies node n1's audit log, and later, after further requests, the logs of nodes n2 and n3. Nodes record
// each other's checkpoints, so the later copies refer to records that the copy of n1's log lacks. If the auditor
// supplies a trusted checkpoint from before the first copy, verification passes with a note. With a later checkpoint,
// or none, it reports the records as missing.
func TestDirectoriesThatWereCopiedAtDifferentTimes(t *testing.T) {
	t.Parallel()
	r := newRegion(memdir.New(t), 1)
	r.round("alice")
	early := r.copy(t)
	r.round("alice")
	r.close()
	dirs := []string{early.chainDir("n1"), r.chainDir("n2"), r.chainDir("n3")}
	changes, uses := r.stream("n1", auditlog.Changes), r.stream("n1", auditlog.Uses)
	got := verifyDirs(Options{Checkpoints: r.kept[0]}, dirs...)
	wantFaults(t, got)
	wantNote(t, got, brief(Later, uses, 6, 6), "known only to other nodes")
	if s := got.stream(uses); s.Uncovered() != 3 {
		t.Errorf("the stream is %+v; want 3 records that no checkpoint covers", s)
	}
	for _, o := range []Options{{}, {Checkpoints: r.kept[1]}} {
		wantFaults(t, verifyDirs(o, dirs...), brief(Missing, changes, 7, 7), brief(Missing, uses, 6, 6))
	}
}

// Node n1 loses unsynced audit records in a power failure, and node n2 loses its whole disk. Verification must pass,
// and mention both losses in notes. It must not report them as faults, which are reserved for signs of tampering.
func TestAccidentalLossesAreNotesAndNotFaults(t *testing.T) {
	t.Parallel()
	r := newRegion(memdir.New(t), 1)
	r.round("alice")
	uses, lostChain := r.stream("n1", auditlog.Uses), r.stream("n2", auditlog.Uses)
	for _, node := range nodes[:2] {
		must.Do(r.logs[node].Abort())
	}

	// The power failure zeroes a part of node n1's record 4. Records 4 and 5 then count as an incomplete write at the end
	// of the log.
	f := r.files("n1", auditlog.Uses)[0]
	lines := recordsOf(f)
	clear(lines[3][10:20])
	writeRecords(f, lines...)
	got := r.verify(0)
	wantFaults(t, got)
	wantNote(t, got, brief(Torn, uses, 4, 5), "incomplete")

	// An hour later, both hosts have rebooted, and n2 has a new disk.
	must.Do(os.RemoveAll(filepath.Join(r.dir, "n2")))
	r.boot, r.now = "second", r.now.Add(time.Hour)
	r.open("n1", 1)
	r.open("n2", 2)
	r.round("alice")
	got = r.close().verify(1)
	wantFaults(t, got)
	wantNote(t, got, brief(Lost, uses, 4, 4),
		"after record 3, between 2026-12-01T08:01:00Z and 2026-12-01T09:01:00Z, may be lost; definitely lost: the original lines 4-5")
	wantNote(t, got, brief(Absent, lostChain, 1, 2), "this chain has ended")
	lost := got.stream(uses).Lost
	if len(lost) != 1 || lost[0].Cause != auditlog.LostPower || lost[0].After != 3 || lost[0].Seen != 5 {
		t.Errorf("the losses are %+v; want one power failure after record 3, with records seen up to 5", lost)
	}
}

// Verification finds no fault in the logs of running nodes, which compress and remove files while it reads them.
func TestRunningNodes(t *testing.T) {
	t.Parallel()
	r := newRegion(memdir.New(t), 1)
	r.round("alice")
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 8 {
			r.now = r.now.Add(25 * time.Hour)
			r.round("alice")
			must.Do(r.logs["n1"].Trim(r.now))
		}
		r.close()
	}()
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		wantFaults(t, verifyDirs(Options{}, r.dir))
	}
}

var writeGolden = flag.Bool("verify.golden", false, "write testdata/golden, unless it is there")

// Every later build must verify the audit logs in testdata/golden.
func TestGoldenTrail(t *testing.T) {
	const dir = "testdata/golden"
	if *writeGolden {
		r := writeSampleRegion(t, "testdata/new", 1, "alice")
		for _, node := range nodes {
			must.Do(os.CopyFS(filepath.Join(dir, r.logs[node].Chain()), os.DirFS(r.chainDir(node))))
		}
		must.Do(os.WriteFile(dir+".txt", auditlog.FormatCheckpoints(r.kept[2]), 0o600))
	}
	got := verifyDirs(Options{Checkpoints: must.Get(auditlog.ParseCheckpoints(must.Get(os.ReadFile(dir + ".txt"))))}, dir)
	wantFaults(t, got)
	isUnproved := func(s StreamResult) bool { return s.Proved == 0 || s.Uncovered() > 0 }
	if len(got.Streams) != 6 || slices.ContainsFunc(got.Streams, isUnproved) {
		t.Errorf("got the streams %+v; want 6, each of them proved and fully covered", got.Streams)
	}
}

// FuzzFile replaces one file of an audit log with arbitrary bytes. Verification must always finish. If the signed
// records have changed, it must report a fault.
func FuzzFile(f *testing.F) {
	dir := f.TempDir()
	must.Do(os.CopyFS(dir, os.DirFS(must.Get(filepath.Glob("testdata/golden/n2.*"))[0])))
	files := must.Get(auditlog.ListFiles(dir, auditlog.Uses))
	file := files[len(files)-1]
	written := must.Get(file.Read())
	f.Add(written, false)
	f.Add(slices.Concat(written[:100], []byte{0}, written), false)
	f.Add(bytes.Replace(written, []byte("/uses/1"), []byte("/uses/922337203685477580"), 1), true)
	f.Fuzz(func(t *testing.T, text []byte, sums bool) {
		lines := slices.Collect(bytes.Lines(text))
		for i, line := range lines {
			if sums && bytes.Contains(line, []byte(`,"crc":"`)) {
				lines[i] = withCRC(line)
			}
		}
		writeRecords(file, lines...)
		got := verifyDirs(Options{Reports: []string{reportDigest}}, dir)
		must.Get(json.Marshal(got))
		if got.Faults == 0 && !bytes.HasPrefix(slices.Concat(lines...), written) {
			t.Errorf("the signed records were changed, but no fault was found: %+v", got)
		}
	})
}
