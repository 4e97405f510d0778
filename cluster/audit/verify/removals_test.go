package verify

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/store/storetest/memdir"
)

func TestRemovedFilesThatAreStillThere(t *testing.T) {
	t.Parallel()
	r := newRegion(memdir.New(t), 1)
	for range 4 {
		r.round("alice")
		r.now = r.now.Add(25 * time.Hour)
	}
	r.now = r.now.Add(24 * time.Hour)
	r.round("alice")
	changes, old := r.stream("n1", auditlog.Changes), r.copy(t).files("n1", auditlog.Changes)
	check(r.logs["n1"].Trim(r.now))
	r.close()
	removed := r.files("n1", auditlog.Changes)[0].First - 1
	old = slices.DeleteFunc(old, func(f auditlog.File) bool { return f.First > removed })
	with := func(files ...auditlog.File) *region {
		c := r.copy(t)
		for _, f := range files {
			check(os.Link(f.Path, filepath.Join(c.chainDir("n1"), filepath.Base(f.Path))))
		}
		return c
	}
	archive := with(old...).verify(0, 4)
	if wantFaults(t, archive); archive.stream(changes).First != 1 {
		t.Errorf("an archive: %+v; want archive.stream(changes).First = 1", archive.stream(changes))
	}
	wantFaults(t, with(slices.Concat(old[:1], old[2:])...).verify(4), brief(Missing, changes, old[1].First, old[2].First-1))
	for _, left := range [][]auditlog.File{old[1:], old[:2]} {
		c := with(left...)
		got := c.verify(4)
		if wantFaults(t, got); got.stream(changes).First != removed+1 {
			t.Errorf("verify() returned %+v; want got.stream(changes).First = %v", got.stream(changes), removed+1)
		}
		wantNote(t, got, brief(Leftover, changes, left[0].First, removed), "cannot be proved")
		wantFaults(t, c.verify(1, 4), brief(Unproved, changes, 1, r.kept[1][0].LastRecord))
	}
}

// Whoever has the key drops a chain that the auditor knows, signs that it was removed, and goes on with another.
func TestADroppedChainIsAFaultUntilItsChangesExpire(t *testing.T) {
	t.Parallel()
	r := newRegion(memdir.New(t), 1)
	r.round("alice")
	check(r.logs["n1"].Close())
	dropped, held := r.chainDir("n1"), must(auditlog.ReadCheckpoints(r.chainDir("n1")))
	check(os.RemoveAll(dropped))
	r.now = r.now.Add(time.Hour)
	r.open("n1", 2)
	r.round("alice")
	r.close()
	for i := range MaxFindings { // which must not hide it
		check(os.WriteFile(filepath.Join(r.chainDir("n1"), fmt.Sprint("stray", i)), nil, 0o600))
	}
	path := filepath.Join(r.chainDir("n1"), auditlog.CheckpointsFile)
	honest := must(auditlog.ReadCheckpoints(r.chainDir("n1")))
	for _, c := range []struct {
		why   string
		later time.Duration
		want  []Kind
	}{
		{auditlog.RemovedByKeep, 0, []Kind{Unproved}},
		{auditlog.RemovedByKeep, auditlog.DefaultKeepChanges, nil},
		{auditlog.RemovedDiskFull, auditlog.DefaultKeepChanges, []Kind{Removed}},
	} {
		all := slices.Clone(honest)
		for _, last := range held {
			if last.Stream.Chain == filepath.Base(dropped) {
				last.RemovalReason = c.why
				all = append(all, must(r.key.SignCheckpoint(last)))
			}
		}
		check(os.WriteFile(path, auditlog.FormatCheckpoints(all), 0o600))
		got := must(Dirs(t.Context(), []string{r.dir}, Options{Checkpoints: slices.Concat(r.kept...), Now: r.now.Add(c.later)}))
		var faults []Kind
		for _, f := range got.Findings[:got.Faults] {
			faults = append(faults, f.Kind)
		}
		if !slices.Equal(faults, c.want) || !got.Trimmed || !slices.ContainsFunc(got.Findings, func(f Finding) bool { return f.Kind == Removed }) {
			t.Errorf("%+v: got the findings %v; "+
				"want the faults of this case, Trimmed, and a finding of the kind Removed",
				c, got.Findings[:got.Faults+2])
		}
	}
}
