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
	"meridian/store/storetest/must"
)

// Retention has removed several old audit files from node n1, but an auditor's copy of the log still has some of them.
// If the copy has them all, they are verified like any other file. If one in the middle is missing, verification fails.
// If the first or the last ones are missing, the rest cannot be tied to a signed checkpoint. Verification then passes
// with a note.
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
	must.Do(r.logs["n1"].Trim(r.now))
	r.close()
	removed := r.files("n1", auditlog.Changes)[0].First - 1
	old = slices.DeleteFunc(old, func(f auditlog.File) bool { return f.First > removed })
	// The function with returns a copy of the region in which n1 still has the given removed files.
	with := func(files ...auditlog.File) *region {
		c := r.copy(t)
		for _, f := range files {
			must.Do(os.Link(f.Path, filepath.Join(c.chainDir("n1"), filepath.Base(f.Path))))
		}
		return c
	}
	t.Run("all of them", func(t *testing.T) {
		archive := with(old...).verify(0, 4)
		wantFaults(t, archive)
		if got := archive.stream(changes).First; got != 1 {
			t.Errorf("the stream is verified from record %d; want 1", got)
		}
	})
	t.Run("all but one in the middle", func(t *testing.T) {
		got := with(slices.Concat(old[:1], old[2:])...).verify(4)
		wantFaults(t, got, brief(Missing, changes, old[1].First, old[2].First-1))
	})
	for name, left := range map[string][]auditlog.File{"only the later ones": old[1:], "only the earlier ones": old[:2]} {
		t.Run(name, func(t *testing.T) {
			c := with(left...)
			got := c.verify(4)
			wantFaults(t, got)
			if first := got.stream(changes).First; first != removed+1 {
				t.Errorf("the stream is verified from record %d; want %d", first, removed+1)
			}
			wantNote(t, got, brief(Leftover, changes, left[0].First, removed), "cannot be proved")
			wantFaults(t, c.verify(1, 4), brief(Unproved, changes, 1, r.kept[1][0].LastRecord))
		})
	}
}

// An attacker with the signing key deletes a node's audit log (one hash chain), starts a new one, and signs a claim
// that retention removed the old one. The auditor has kept a checkpoint of the old chain. Verification must therefore
// fail, unless the old chain's records of changes are past their retention period.
func TestADroppedChainIsAFaultUntilItsChangesExpire(t *testing.T) {
	t.Parallel()
	r := newRegion(memdir.New(t), 1)
	r.round("alice")
	must.Do(r.logs["n1"].Close())
	dropped, held := r.chainDir("n1"), must.Get(auditlog.ReadCheckpoints(r.chainDir("n1")))
	must.Do(os.RemoveAll(dropped))
	r.now = r.now.Add(time.Hour)
	r.open("n1", 2)
	r.round("alice")
	r.close()
	for i := range MaxFindings { // A flood of minor findings must not hide the important one.
		must.Do(os.WriteFile(filepath.Join(r.chainDir("n1"), fmt.Sprint("stray", i)), nil, 0o600))
	}
	path := filepath.Join(r.chainDir("n1"), auditlog.CheckpointsFile)
	honest := must.Get(auditlog.ReadCheckpoints(r.chainDir("n1")))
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
				all = append(all, must.Get(r.key.SignCheckpoint(last)))
			}
		}
		must.Do(os.WriteFile(path, auditlog.FormatCheckpoints(all), 0o600))
		options := Options{Checkpoints: slices.Concat(r.kept...), Now: r.now.Add(c.later)}
		got := must.Get(Dirs(t.Context(), []string{r.dir}, options))
		var faults []Kind
		for _, f := range got.Findings[:got.Faults] {
			faults = append(faults, f.Kind)
		}
		if !slices.Equal(faults, c.want) {
			t.Errorf("%+v: got the faults %v; want %v", c, faults, c.want)
		}
		if !got.Trimmed {
			t.Errorf("%+v: the result does not say that records were removed", c)
		}
		if !slices.ContainsFunc(got.Findings, func(f Finding) bool { return f.Kind == Removed }) {
			t.Errorf("%+v: the findings begin with %v; want a removal among them", c, got.Findings[:got.Faults+2])
		}
	}
}
