package verify

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/audit/auditlog"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

// Each subtest tampers with its own copy of an untouched set of audit logs (the variable "honest").
//
// The verifier's result uses two terms. A record is "covered" if any signed checkpoint includes it. It is "proved" only
// if the auditor has kept such a checkpoint outside the region.
func TestFindingsForEachKindOfTampering(t *testing.T) {
	t.Parallel()
	dir := memdir.New(t)
	honest := writeSampleRegion(t, dir, 1, "alice")
	changes := honest.stream("n1", auditlog.Changes)
	uses := honest.stream("n1", auditlog.Uses)
	trimmed := honest.stream("n3", auditlog.Changes)
	// lineIn returns the number of the last record that the given round's checkpoint covers in one of the logs.
	lineIn := func(round int, stream string) uint64 {
		i := slices.IndexFunc(honest.kept[round], func(c auditlog.Checkpoint) bool { return c.Stream.String() == stream })
		return honest.kept[round][i].LastRecord
	}
	whole := honest.verify(2)
	end, removed := whole.stream(uses).Last, whole.stream(trimmed).Removed.Last
	addToUses := func(r *region, text string) {
		files := r.files("n1", auditlog.Uses)
		last := files[len(files)-1]
		writeRecords(last, append(recordsOf(last), []byte(text))...)
	}
	checkpointsOf := func(r *region, node string) string { return filepath.Join(r.chainDir(node), auditlog.CheckpointsFile) }
	// The forged logs have the same signing key as the honest ones, but one of node n1's records of changes names
	// mallory as the caller. The expected finding is that the records between the checkpoints of rounds 0 and 1 were
	// rewritten.
	forged := writeSampleRegion(t, dir, 1, "mallory")
	between := brief(Rehashed, changes, lineIn(0, changes)+1, lineIn(1, changes))

	for name, test := range map[string]func(*testing.T, *region){
		"no tampering": func(t *testing.T, r *region) {
			got := r.verify(1, 2)
			wantFaults(t, got)
			wantNote(t, got, brief(Removed, trimmed, 1, removed),
				"until 2026-12-01T08:01:00Z, removed at 2026-12-04T08:02:00Z (keep)")
			s := got.stream(trimmed)
			if s.First != removed+1 || s.Since.Day() != 4 {
				t.Errorf("the trimmed stream begins with record %d at %v; want %d, on day 4", s.First, s.Since, removed+1)
			}
			if want := lineIn(2, trimmed); s.Proved != want || s.Covered != s.Last {
				t.Errorf("it is proved up to record %d and covered up to %d; want %d and %d",
					s.Proved, s.Covered, want, s.Last)
			}
			if len(got.Records) != 1 || got.Records[0].Who != "dora" || !got.Records[0].Proved {
				t.Errorf("the report's records are %+v; want one proved record by dora", got.Records)
			}
		},
		"no tampering, and no checkpoint from the auditor": func(t *testing.T, r *region) {
			got := r.verify()
			if got.Checkpoint || got.Key != r.key.Public() {
				t.Errorf("the result is %+v; want no auditor's checkpoint, and the region's key", got)
			}
			if record := got.Records[0]; !record.Covered || record.Proved {
				t.Errorf("the report's record is %+v; want it covered, but not proved", record)
			}
		},
		"the auditor's checkpoint covers only removed records": func(t *testing.T, r *region) {
			wantFaults(t, r.verify(0, 2), brief(Unproved, trimmed, 1, lineIn(0, trimmed)))
		},
		"a record is changed and rehashed without the signing key": func(t *testing.T, r *region) {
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
		"one node's log is rewritten with the signing key": func(t *testing.T, r *region) {
			must.Do(os.RemoveAll(r.chainDir("n1")))
			must.Do(os.CopyFS(r.chainDir("n1"), os.DirFS(forged.chainDir("n1"))))
			if got := briefs(r.verify().faults()); !slices.Contains(got, between) {
				t.Errorf("faults %q, want %q", got, between)
			}
		},
		"every node's log is rewritten with the signing key": func(t *testing.T, r *region) {
			wantFaults(t, forged.verify())
			got := verifyDirs(Options{Checkpoints: slices.Concat(r.kept[0][:4], r.kept[1])}, forged.dir)
			wantFaults(t, got, between)
			if s := got.stream(changes); s.Proved != lineIn(0, changes) {
				t.Errorf("proved up to %d; want %d", s.Proved, lineIn(0, changes))
			}
		},
		"all signed by another key": func(t *testing.T, r *region) {
			other := writeSampleRegion(t, dir, 2, "alice")
			got := verifyDirs(Options{Checkpoints: r.kept[2]}, other.dir)
			if want := brief(OtherKey, r.logs["n1"].Chain(), 0, 0); !slices.Contains(briefs(got.faults()), want) {
				t.Errorf("the faults are %q; want %q among them", briefs(got.faults()), want)
			}
			if got.Key != r.key.Public() {
				t.Errorf("the result names the key %v; want the auditor's, %v", got.Key, r.key.Public())
			}
			mixed := Options{Checkpoints: slices.Concat(r.kept[2], other.kept[2])}
			if _, err := Dirs(t.Context(), []string{r.dir}, mixed); !errors.Is(err, ErrMixedKeys) {
				t.Errorf("Dirs returned %v; want ErrMixedKeys", err)
			}
		},
		"a removal signed by another key": func(t *testing.T, r *region) {
			f := r.files("n1", auditlog.Uses)[0]
			lines := recordsOf(f)
			l := must.Get(auditlog.ParseRecord(lines[len(lines)-1]))
			otherKey := must.Get(auditlog.NewSigningKey("cn-test", make([]byte, 32)))
			removal := must.Get(otherKey.SignCheckpoint(auditlog.Checkpoint{
				Stream: l.Stream, LastRecord: l.Number, Hash: l.Hash, RemovalReason: "keep",
			}))
			checkpoints := append(must.Get(auditlog.ReadCheckpoints(r.chainDir("n1"))), removal)
			must.Do(os.WriteFile(checkpointsOf(r, "n1"), auditlog.FormatCheckpoints(checkpoints), 0o600))
			must.Do(os.Remove(f.Path))
			wantFaults(t, r.verify(), brief(OtherKey, l.Stream.Chain, 0, 0), brief(Missing, uses, 1, l.Number))
		},
		"only a record's hash is changed": func(t *testing.T, r *region) {
			f := r.files("n1", auditlog.Uses)[0]
			lines := recordsOf(f)
			hash := must.Get(auditlog.ParseRecord(lines[1])).Hash
			lines[1] = withCRC(bytes.Replace(lines[1], []byte(hash.String()), []byte(auditlog.Hash{}.String()), 1))
			writeRecords(f, lines...)
			wantFaults(t, r.verify(2), brief(Changed, uses, 2, 2))
		},
		"a file is replaced by another node's": func(t *testing.T, r *region) {
			f := r.files("n1", auditlog.Uses)[0]
			n := uint64(len(recordsOf(f)))
			writeRecords(f, recordsOf(r.files("n3", auditlog.Uses)[0])...)
			wantFaults(t, r.verify(2), brief(Foreign, uses, 1, n))
		},
		"an uncompressed copy must be a prefix of the compressed file": func(t *testing.T, r *region) {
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
		"an old record is repeated after a torn tail": func(t *testing.T, r *region) {
			addToUses(r, "\x00\n"+string(recordsOf(r.files("n1", auditlog.Uses)[0])[1]))
			wantFaults(t, r.verify(2), brief(Repeated, uses, 2, 2))
		},
		"the file of checkpoints is changed or removed": func(t *testing.T, r *region) {
			path := checkpointsOf(r, "n2")
			text, all := must.Get(os.ReadFile(path)), must.Get(auditlog.ReadCheckpoints(r.chainDir("n2")))
			others := slices.DeleteFunc(all, func(c auditlog.Checkpoint) bool {
				return c.Stream.String() == r.stream("n2", auditlog.Uses)
			})
			for _, spoilt := range [][]byte{
				bytes.Replace(text, []byte("time 2026"), []byte("time 2025"), 1),
				text[:len(text)-20],
				auditlog.FormatCheckpoints(others),
				nil,
			} {
				must.Do(os.WriteFile(path, spoilt, 0o600))
				wantFaults(t, r.verify(2), brief(Checkpoints, "", 0, 0))
			}
			must.Do(os.Remove(path))
			wantFaults(t, r.verify(2), brief(Checkpoints, "", 0, 0))
		},
		"a node's whole log is missing": func(t *testing.T, r *region) {
			must.Do(os.RemoveAll(filepath.Join(r.dir, "n1")))
			missing := []string{brief(Missing, changes, 1, lineIn(2, changes)), brief(Missing, uses, 1, lineIn(2, uses))}
			wantFaults(t, r.verify(), missing...)
			// Now only the log of node n2 is left. The verifier assumes that it was given just that log, so it reports
			// the missing logs as a note and not as a fault. They become a fault again if it is also given checkpoints
			// of the missing logs.
			must.Do(os.RemoveAll(filepath.Join(r.dir, "n3")))
			wantFaults(t, r.verify())
			wantNote(t, r.verify(), brief(Absent, uses, 1, lineIn(2, uses)), "not given")
			wantFaults(t, verifyDirs(Options{Checkpoints: r.kept[2][:4]}, r.dir), missing...)
		},
		"too many records are out of order": func(t *testing.T, r *region) {
			line := string(recordsOf(r.files("n1", auditlog.Uses)[0])[0])
			addToUses(r, strings.Repeat(line, maxBreaks-1))
			got := r.verify()
			if got.Faults != maxBreaks-1 {
				t.Errorf("got %d faults; want %d", got.Faults, maxBreaks-1)
			}
			if len(got.Findings) != MaxFindings || !got.Findings[MaxFindings-1].Fault {
				t.Errorf("%d findings are listed; want %d, all of them faults", len(got.Findings), MaxFindings)
			}
			if want := got.Faults - MaxFindings; got.Omitted < want {
				t.Errorf("%d findings count as omitted; want at least %d", got.Omitted, want)
			}
			addToUses(r, line)
			if got := r.verify().Findings[0]; got.Kind != Disorder {
				t.Errorf("got %+v; want Kind = Disorder", got)
			}
		},
		"directories are empty, given twice, renamed or linked": func(t *testing.T, r *region) {
			if _, err := Dirs(t.Context(), []string{r.dir, memdir.New(t)}, Options{}); !errors.Is(err, ErrNoAuditLog) {
				t.Errorf("Dirs returned %v; want ErrNoAuditLog", err)
			}
			if _, err := Dirs(t.Context(), []string{r.dir, r.chainDir("n2")}, Options{}); !errors.Is(err, ErrDuplicateChain) {
				t.Errorf("Dirs returned %v; want ErrDuplicateChain", err)
			}
			must.Do(os.Rename(r.chainDir("n2"), filepath.Join(r.dir, "copy")))
			must.Do(os.WriteFile(filepath.Join(r.dir, "copy", "\x1b[2J"), nil, 0o600))
			link := filepath.Join(memdir.New(t), "link")
			must.Do(os.Symlink(r.dir, link))
			got := verifyDirs(Options{Checkpoints: r.kept[2]}, link)
			wantFaults(t, got)
			if text := fmt.Sprint(got.Findings); !strings.Contains(text, `\x1b[2J`) {
				t.Errorf("the findings are %q; want the file name escaped as %q", text, `\x1b[2J`)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, honest.copy(t)) })
	}
}
