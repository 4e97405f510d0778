package verify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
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
	"meridian/store/storetest/tier"
)

func verifyDirs(o Options, folders ...string) *Result {
	return must(Dirs(context.Background(), folders, o))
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

func wantFaults(t *testing.T, r *Result, want ...string) {
	t.Helper()
	if got := briefs(r.faults()); !slices.Equal(got, want) {
		t.Errorf("faults %q, want %q\n%v", got, want, r.faults())
	}
}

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

func TestEveryLineIsNamed(t *testing.T) {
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
			return // The other streams have no further kind of record.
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
			try("followed by text", instead(line, []byte("{}\n")), brief(Inserted, stream, n, n), brief(Truncated, stream, n+1, n+1))
			for j := i; group.last < n; j++ {
				if must(auditlog.ParseRecord(lines[j])).HashedBytes > 0 {
					group = recordRange{n, f.First + uint64(j)}
				}
			}
			if group.count() > 1 {
				grouped++
			}
			try("changed with its sum", instead(withCRC(changed)), brief(Changed, stream, group.first, group.last))
			// To the far end of the stream.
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
		t.Error("no group has several lines")
	}
	wantFaults(t, r.verify())
}

func TestEveryFileIsNamed(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	t.Parallel()
	r := writeSampleRegion(t, memdir.New(t), 1, "alice")
	packed := 0
	eachFile(r, func(stream string, files []auditlog.File, at int) {
		f := files[at]
		lines, stored := recordsOf(f), must(os.ReadFile(f.Path))
		all := recordRange{f.First, f.First + uint64(len(lines)) - 1}
		want := func(kind Kind) {
			t.Helper()
			wantFaults(t, r.verify(2), brief(kind, stream, all.first, all.last))
		}
		check(os.Remove(f.Path))
		want(Missing)
		renamed := strings.Replace(f.Path, "Z.jsonl", "Z.old", 1)
		check(os.WriteFile(renamed, stored, 0o600))
		wantNote(t, r.verify(2), brief(UnknownFile, "", 0, 0), "not read")
		redated := filepath.Join(filepath.Dir(f.Path), strings.Replace(filepath.Base(f.Path), "-2026", "-2025", 1))
		check(os.Rename(renamed, redated))
		want(Renamed)
		check(os.WriteFile(f.Path, stored, 0o600))
		if got := briefs(r.verify(2).faults()); !slices.Contains(got, brief(Repeated, stream, all.first, all.last)) {
			t.Errorf("%s is there twice: faults %q", f.Path, got)
		}
		check(os.Remove(redated))
		if writeRecords(f); !f.IsCompressed() {
			want(Missing)
		} else {
			packed++
			check(os.WriteFile(f.Path, stored[:len(stored)/2], 0o600))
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
				t.Errorf("%s is swapped with the one before: faults %v", f.Path, faults)
			}
			writeRecords(other, theirs...)
		}
		writeRecords(f, lines...)
	})
	if packed < len(nodes) {
		t.Errorf("%d files are packed; want at least %d", packed, len(nodes))
	}
}

func TestActs(t *testing.T) {
	t.Parallel()
	dir := memdir.New(t)
	honest := writeSampleRegion(t, dir, 1, "alice")
	changes, uses, trimmed := honest.stream("n1", auditlog.Changes), honest.stream("n1", auditlog.Uses), honest.stream("n3", auditlog.Changes)
	lineIn := func(round int, stream string) uint64 {
		return honest.kept[round][slices.IndexFunc(honest.kept[round], func(c auditlog.Checkpoint) bool { return c.Stream.String() == stream })].LastRecord
	}
	whole := honest.verify(2)
	end, removed := whole.stream(uses).Last, whole.stream(trimmed).Removed.Last
	addToUses := func(r *region, text string) {
		files := r.files("n1", auditlog.Uses)
		last := files[len(files)-1]
		writeRecords(last, append(recordsOf(last), []byte(text))...)
	}
	checkpointsOf := func(r *region, node string) string { return filepath.Join(r.chainDir(node), auditlog.CheckpointsFile) }
	forged := writeSampleRegion(t, dir, 1, "mallory")
	between := brief(Rehashed, changes, lineIn(0, changes)+1, lineIn(1, changes))

	for name, test := range map[string]func(*testing.T, *region){
		"none": func(t *testing.T, r *region) {
			got := r.verify(1, 2)
			wantFaults(t, got)
			wantNote(t, got, brief(Removed, trimmed, 1, removed), "until 2026-12-01T08:01:00Z, removed at 2026-12-04T08:02:00Z (keep)")
			if s := got.stream(trimmed); s.First != removed+1 || s.Proved != lineIn(2, trimmed) || s.Covered != s.Last || s.Since.Day() != 4 {
				t.Errorf("stream() returned %+v; "+
					"want First = %v, Proved = lineIn(2, trimmed), Covered = %v and s.Since.Day() = 4",
					s, removed+1, s.Last)
			}
			if len(got.Records) != 1 || got.Records[0].Who != "dora" || !got.Records[0].Proved {
				t.Errorf(`records %+v; want len(got.Records) = 1, got.Records[0].Who = "dora" and `+
					"got.Records[0].Proved = true", got.Records)
			}
			if got := r.verify(); got.Checkpoint || got.Key != r.key.Public() || !got.Records[0].Covered || got.Records[0].Proved {
				t.Errorf("without a checkpoint: %+v; "+
					"want Checkpoint = false, Key = r.key.Public(), got.Records[0].Covered = true and "+
					"got.Records[0].Proved = false", got)
			}
		},
		"a checkpoint of what is removed": func(t *testing.T, r *region) {
			wantFaults(t, r.verify(0, 2), brief(Unproved, trimmed, 1, lineIn(0, trimmed)))
		},
		"hashes anew without the key": func(t *testing.T, r *region) {
			rehash(r.files("n1", auditlog.Changes), func(n uint64, line []byte) []byte {
				if n == lineIn(1, changes) {
					return bytes.Replace(line, []byte("alice"), []byte("mallory"), 1)
				}
				return line
			})
			wantFaults(t, r.verify(), between)
			if s := r.verify(2).stream(changes); s.Proved != 0 {
				t.Errorf("proved up to %d; want 0", s.Proved)
			}
		},
		"hashes anew with the key on one node": func(t *testing.T, r *region) {
			check(os.RemoveAll(r.chainDir("n1")))
			check(os.CopyFS(r.chainDir("n1"), os.DirFS(forged.chainDir("n1"))))
			if got := briefs(r.verify().faults()); !slices.Contains(got, between) {
				t.Errorf("faults %q, want %q", got, between)
			}
		},
		"hashes anew with the key on all": func(t *testing.T, r *region) {
			wantFaults(t, forged.verify())
			got := verifyDirs(Options{Checkpoints: slices.Concat(r.kept[0][:4], r.kept[1])}, forged.dir)
			wantFaults(t, got, between)
			if s := got.stream(changes); s.Proved != lineIn(0, changes) {
				t.Errorf("proved up to %d", s.Proved)
			}
		},
		"all signed by another key": func(t *testing.T, r *region) {
			other := writeSampleRegion(t, dir, 2, "alice")
			got := verifyDirs(Options{Checkpoints: r.kept[2]}, other.dir)
			if !slices.Contains(briefs(got.faults()), brief(OtherKey, r.logs["n1"].Chain(), 0, 0)) || got.Key != r.key.Public() {
				t.Errorf("verifyDirs() returned %+v; "+
					`want briefs(got.faults()) to contain brief(OtherKey, r.logs["n1"].Chain(), 0, 0) and Key = `+
					"r.key.Public()", got)
			}
			if _, err := Dirs(t.Context(), []string{r.dir}, Options{Checkpoints: slices.Concat(r.kept[2], other.kept[2])}); !errors.Is(err, ErrMixedKeys) {
				t.Errorf("Dirs returned %v; want ErrMixedKeys", err)
			}
		},
		"a removal signed by another key": func(t *testing.T, r *region) {
			f := r.files("n1", auditlog.Uses)[0]
			lines := recordsOf(f)
			l := must(auditlog.ParseRecord(lines[len(lines)-1]))
			removal := must(must(auditlog.NewSigningKey("cn-test", make([]byte, 32))).SignCheckpoint(auditlog.Checkpoint{Stream: l.Stream, LastRecord: l.Number, Hash: l.Hash, RemovalReason: "keep"}))
			check(os.WriteFile(checkpointsOf(r, "n1"), auditlog.FormatCheckpoints(append(must(auditlog.ReadCheckpoints(r.chainDir("n1"))), removal)), 0o600))
			check(os.Remove(f.Path))
			wantFaults(t, r.verify(), brief(OtherKey, l.Stream.Chain, 0, 0), brief(Missing, uses, 1, l.Number))
		},
		"a hash alone": func(t *testing.T, r *region) {
			f := r.files("n1", auditlog.Uses)[0]
			lines := recordsOf(f)
			lines[1] = withCRC(bytes.Replace(lines[1], []byte(must(auditlog.ParseRecord(lines[1])).Hash.String()), []byte(auditlog.Hash{}.String()), 1))
			writeRecords(f, lines...)
			wantFaults(t, r.verify(2), brief(Changed, uses, 2, 2))
		},
		"the file of another node": func(t *testing.T, r *region) {
			f := r.files("n1", auditlog.Uses)[0]
			n := uint64(len(recordsOf(f)))
			writeRecords(f, recordsOf(r.files("n3", auditlog.Uses)[0])...)
			wantFaults(t, r.verify(2), brief(Foreign, uses, 1, n))
		},
		"a copy from before it was packed": func(t *testing.T, r *region) {
			f := r.files("n1", auditlog.Uses)[0]
			lines, plain := recordsOf(f), auditlog.File{Path: strings.TrimSuffix(f.Path, ".zst")}
			writeRecords(plain, lines[0], lines[1][:20])
			wantFaults(t, r.verify(2))
			writeRecords(plain, lines[0], lines[2])
			wantFaults(t, r.verify(2), brief(Changed, uses, 2, 2))
		},
		"a torn tail": func(t *testing.T, r *region) {
			addToUses(r, `{"line":"`+"\x00\x00\x00\"}\n"+`{"line":"n1`)
			got := r.verify(2)
			wantFaults(t, got)
			wantNote(t, got, brief(Torn, uses, end+1, end+1), "incomplete")
		},
		"an old line behind a torn tail": func(t *testing.T, r *region) {
			addToUses(r, "\x00\n"+string(recordsOf(r.files("n1", auditlog.Uses)[0])[1]))
			wantFaults(t, r.verify(2), brief(Repeated, uses, 2, 2))
		},
		"CHECKPOINTS": func(t *testing.T, r *region) {
			path := checkpointsOf(r, "n2")
			text, all := must(os.ReadFile(path)), must(auditlog.ReadCheckpoints(r.chainDir("n2")))
			others := slices.DeleteFunc(all, func(c auditlog.Checkpoint) bool { return c.Stream.String() == r.stream("n2", auditlog.Uses) })
			for _, spoilt := range [][]byte{bytes.Replace(text, []byte("time 2026"), []byte("time 2025"), 1), text[:len(text)-20], auditlog.FormatCheckpoints(others), nil} {
				check(os.WriteFile(path, spoilt, 0o600))
				wantFaults(t, r.verify(2), brief(Checkpoints, "", 0, 0))
			}
			check(os.Remove(path))
			wantFaults(t, r.verify(2), brief(Checkpoints, "", 0, 0))
		},
		"a node": func(t *testing.T, r *region) {
			check(os.RemoveAll(filepath.Join(r.dir, "n1")))
			missing := []string{brief(Missing, changes, 1, lineIn(2, changes)), brief(Missing, uses, 1, lineIn(2, uses))}
			wantFaults(t, r.verify(), missing...)
			check(os.RemoveAll(filepath.Join(r.dir, "n3")))
			wantFaults(t, r.verify())
			wantNote(t, r.verify(), brief(Absent, uses, 1, lineIn(2, uses)), "not given")
			wantFaults(t, verifyDirs(Options{Checkpoints: r.kept[2][:4]}, r.dir), missing...)
		},
		"too much disorder": func(t *testing.T, r *region) {
			line := string(recordsOf(r.files("n1", auditlog.Uses)[0])[0])
			addToUses(r, strings.Repeat(line, maxBreaks-1))
			if got := r.verify(); got.Faults != maxBreaks-1 || len(got.Findings) != MaxFindings || got.Omitted < got.Faults-MaxFindings || !got.Findings[MaxFindings-1].Fault {
				t.Errorf("%d faults, %d listed, %d omitted", got.Faults, len(got.Findings), got.Omitted)
			}
			addToUses(r, line)
			if got := r.verify().Findings[0]; got.Kind != Disorder {
				t.Errorf("got %+v; want Kind = Disorder", got)
			}
		},
		"folders": func(t *testing.T, r *region) {
			if _, err := Dirs(t.Context(), []string{r.dir, memdir.New(t)}, Options{}); !errors.Is(err, ErrNoAuditLog) {
				t.Errorf("Dirs returned %v; want ErrNoAuditLog", err)
			}
			if _, err := Dirs(t.Context(), []string{r.dir, r.chainDir("n2")}, Options{}); !errors.Is(err, ErrDuplicateChain) {
				t.Errorf("Dirs returned %v; want ErrDuplicateChain", err)
			}
			check(os.Rename(r.chainDir("n2"), filepath.Join(r.dir, "copy")))
			check(os.WriteFile(filepath.Join(r.dir, "copy", "\x1b[2J"), nil, 0o600))
			link := filepath.Join(memdir.New(t), "link")
			check(os.Symlink(r.dir, link))
			got := verifyDirs(Options{Checkpoints: r.kept[2]}, link)
			wantFaults(t, got)
			if text := fmt.Sprint(got.Findings); !strings.Contains(text, `\x1b[2J`) {
				t.Errorf("text = %q; want it to contain %q", text, `\x1b[2J`)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, honest.copy(t)) })
	}
}

func TestFoldersCopiedInTurn(t *testing.T) {
	t.Parallel()
	r := newRegion(memdir.New(t), 1)
	r.round("alice")
	early := r.copy(t)
	r.round("alice")
	r.close()
	folders := []string{early.chainDir("n1"), r.chainDir("n2"), r.chainDir("n3")}
	changes, uses := r.stream("n1", auditlog.Changes), r.stream("n1", auditlog.Uses)
	got := verifyDirs(Options{Checkpoints: r.kept[0]}, folders...)
	wantFaults(t, got)
	wantNote(t, got, brief(Later, uses, 6, 6), "known only to other nodes")
	if s := got.stream(uses); s.Uncovered() != 3 {
		t.Errorf("stream() returned %+v; want s.Uncovered() = 3", s)
	}
	for _, o := range []Options{{}, {Checkpoints: r.kept[1]}} {
		wantFaults(t, verifyDirs(o, folders...), brief(Missing, changes, 7, 7), brief(Missing, uses, 6, 6))
	}
}

func TestLossesAreNotes(t *testing.T) {
	t.Parallel()
	r := newRegion(memdir.New(t), 1)
	r.round("alice")
	uses, lostChain := r.stream("n1", auditlog.Uses), r.stream("n2", auditlog.Uses)
	for _, node := range nodes[:2] {
		check(r.logs[node].Abort())
	}
	f := r.files("n1", auditlog.Uses)[0]
	lines := recordsOf(f)
	clear(lines[3][10:20])
	writeRecords(f, lines...)
	got := r.verify(0)
	wantFaults(t, got)
	wantNote(t, got, brief(Torn, uses, 4, 5), "incomplete")

	check(os.RemoveAll(filepath.Join(r.dir, "n2")))
	r.boot, r.now = "second", r.now.Add(time.Hour)
	r.open("n1", 1)
	r.open("n2", 2)
	r.round("alice")
	got = r.close().verify(1)
	wantFaults(t, got)
	wantNote(t, got, brief(Lost, uses, 4, 4), "after record 3, between 2026-12-01T08:01:00Z and 2026-12-01T09:01:00Z, may be lost; definitely lost: the original lines 4-5")
	wantNote(t, got, brief(Absent, lostChain, 1, 2), "this chain has ended")
	if lost := got.stream(uses).Lost; len(lost) != 1 || lost[0].Cause != auditlog.LostPower || lost[0].After != 3 || lost[0].Seen != 5 {
		t.Errorf("lost = %+v; want len(lost) = 1, lost[0].Cause = auditlog.LostPower, lost[0].After = 3 and "+
			"lost[0].Seen = 5", lost)
	}
}

// A node packs and removes files while they are read.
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
			check(r.logs["n1"].Trim(r.now))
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

// What this build has written, every later one has to verify.
func TestGoldenTrail(t *testing.T) {
	const dir = "testdata/golden"
	if *writeGolden {
		r := writeSampleRegion(t, "testdata/new", 1, "alice")
		for _, node := range nodes {
			check(os.CopyFS(filepath.Join(dir, r.logs[node].Chain()), os.DirFS(r.chainDir(node))))
		}
		check(os.WriteFile(dir+".txt", auditlog.FormatCheckpoints(r.kept[2]), 0o600))
	}
	got := verifyDirs(Options{Checkpoints: must(auditlog.ParseCheckpoints(must(os.ReadFile(dir + ".txt"))))}, dir)
	if wantFaults(t, got); len(got.Streams) != 6 || slices.ContainsFunc(got.Streams, func(s StreamResult) bool { return s.Proved == 0 || s.Uncovered() > 0 }) {
		t.Errorf("got the streams %+v; want 6, each of them proved and fully covered", got.Streams)
	}
}

// Whatever a file has, there is a verdict; and one without a fault only if the lines that were signed are as they were.
func FuzzFile(f *testing.F) {
	dir := f.TempDir()
	check(os.CopyFS(dir, os.DirFS(must(filepath.Glob("testdata/golden/n2.*"))[0])))
	files := must(auditlog.ListFiles(dir, auditlog.Uses))
	file := files[len(files)-1]
	written := must(file.Read())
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
		must(json.Marshal(got))
		if got.Faults == 0 && !bytes.HasPrefix(slices.Concat(lines...), written) {
			t.Errorf("no fault: %+v", got)
		}
	})
}
