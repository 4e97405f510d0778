package auditlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestAStartGoesOnWithTheChain(t *testing.T) {
	n := newNode(t, "a")
	chain := n.Chain()
	for round, end := range []func(*Log) error{(*Log).Close, (*Log).Abort, (*Log).Close} {
		n.fill(Uses, 30)
		must(t, errors.Join(n.Maintain(), end(n.Log)))
		n.open()
		if started := n.events(Changes, EventStarted); n.Chain() != chain || started[round+1].AfterCrash != (round == 1) {
			t.Errorf("round %d: got the chain %s and the start events %+v; "+
				"want the chain %s, and AfterCrash only after round 1", round, n.Chain(), started, chain)
		}
	}
	if len(n.events(Uses, "use")) != 90 || len(n.events(Uses, EventLost)) > 0 {
		t.Errorf(`%d lines, lost: %+v; want len(n.events(Uses, "use")) = 90 and len(n.events(Uses, EventLost)) = 0`,
			len(n.events(Uses, "use")), n.events(Uses, EventLost))
	}
}

func TestAStopLeavesNoLineWithoutCheckpoint(t *testing.T) {
	n := newNode(t, "a")
	n.fill(Uses, 3)
	must(t, n.Close())
	held, err := ReadCheckpoints(n.chainDir())
	must(t, err)
	for i, kind := range Kinds {
		lines := n.records(kind)
		if last := lines[len(lines)-1]; held[i].LastRecord != last.Number || held[i].Hash != last.Hash {
			t.Errorf("%s end at %d, the checkpoint at %d", kind, last.Number, held[i].LastRecord)
		}
	}
}

// unsynced returns a node whose uses 1 to 4 are covered by a checkpoint, and the files of its later, unsynced uses.
func unsynced(t *testing.T) (*node, []File) {
	n := newNode(t, "a")
	n.fill(Uses, 3)
	must(t, n.Checkpoint())
	n.fill(Uses, 20)
	must(t, n.Abort())
	files := n.files(Uses)
	if len(files) != 2 {
		t.Fatalf("%d files; want 2", len(files))
	}
	return n, files
}

// lineEnd returns the offset after the given number of lines.
func lineEnd(text []byte, lines int) int {
	return len(bytes.Join(slices.Collect(bytes.Lines(text))[:lines], nil))
}

func TestWhatPowerHasTakenIsSaid(t *testing.T) {
	for name, c := range map[string]struct {
		boot   string
		damage func(first []byte) []byte
		second bool // is there
		want   eventFields
	}{
		"cut at a line":   {"second", func(b []byte) []byte { return b[:lineEnd(b, 7)] }, false, eventFields{Cause: LostPower, After: 7, Seen: 7}},
		"cut within one":  {"second", func(b []byte) []byte { return b[:lineEnd(b, 7)+9] }, false, eventFields{Cause: LostPower, After: 7, Seen: 7}},
		"a later file is": {"second", func(b []byte) []byte { return b[:lineEnd(b, 7)] }, true, eventFields{Cause: LostPower, After: 7, Seen: 25}},
		"a hole":          {"second", func(b []byte) []byte { clear(b[lineEnd(b, 6):][:512]); return b }, true, eventFields{Cause: LostPower, After: 6, Seen: 25}},
		"nothing":         {"second", func(b []byte) []byte { return b }, true, eventFields{Cause: LostPower, After: 25, Seen: 25}},
		"killed in one":   {"first", func(b []byte) []byte { return b[:lineEnd(b, 7)+9] }, false, eventFields{Cause: LostTorn, After: 7, Seen: 7}},
	} {
		t.Run(name, func(t *testing.T) {
			n, files := unsynced(t)
			chain := n.Chain()
			if edit(t, files[0].Path, c.damage); !c.second {
				must(t, os.Remove(files[1].Path))
			}
			n.config.BootID = c.boot
			n.open()
			if lost := n.events(Uses, EventLost); n.Chain() != chain || !slices.Equal(lost, []eventFields{c.want}) {
				t.Errorf("chain %s: events() returned %+v; want n.Chain() = %s and lost = []eventFields{c.want}",
					n.Chain(), lost, chain)
			}
			must(t, n.Abort())
			if n.open(); len(n.events(Uses, EventLost)) != 1 {
				t.Error("the next start says it again")
			}
		})
	}
}

func TestAStartHidesNoDamageOfWhatWasSigned(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"changed": func(b []byte) []byte { b[lineEnd(b, 3)+70] ^= 1; return b },
		"cut":     func(b []byte) []byte { return b[:lineEnd(b, 3)] },
	} {
		n, files := unsynced(t)
		edit(t, files[0].Path, damage)
		old := n.chainDir()
		before := copyOf(t, old)
		n.open()
		for _, f := range files {
			was, _ := os.ReadFile(filepath.Join(before, filepath.Base(f.Path)))
			if is, err := os.ReadFile(f.Path); err != nil || !bytes.Equal(is, was) {
				t.Errorf("%s: %s was touched: %v; want is = %x and no error", name, f.Path, err, was)
			}
		}
		if n.chainDir() == old || n.events(Changes, EventBegan)[0].Why != BeganCorrupt || !slices.Contains(n.follows(), filepath.Base(old)+"/uses/4") {
			t.Errorf("%s: chain %s follows %q; "+
				"want n.chainDir() != %v, n.events(Changes, EventBegan)[0].Why = BeganCorrupt and n.follows() to "+
				`contain filepath.Base(old)+"/uses/4"`, name, n.Chain(), n.follows(), old)
		}
	}
}

// follows returns the record ids of earlier chains that the current chain logs as "follows" events.
func (n *node) follows() (ids []string) {
	for _, said := range n.events(Changes, EventFollows) {
		c, err := ParseCheckpoint(said.Note)
		must(n.tb, err)
		ids = append(ids, RecordID(c.Stream, c.LastRecord))
	}
	return ids
}

func TestAnotherDiskOrNodeHasAnotherChain(t *testing.T) {
	n := newNode(t, "a")
	for _, change := range []func(){func() { n.config.Incarnation = []byte("next") }, func() { n.config.Node = "b" }} {
		must(t, n.Close())
		old := n.Chain()
		change()
		n.clock.Add(-1e9) // the newest is the last, whatever the clock says
		n.open()
		chains, err := ListChains(n.config.Dir)
		if err != nil || n.Chain() == old || chains[len(chains)-1] != n.Chain() || n.events(Changes, EventBegan)[0].Why != BeganNew {
			t.Errorf("after %s: %s of %q, %v; "+
				"want n.Chain() != %s, chains[len(chains)-1] = n.Chain(), n.events(Changes, EventBegan)[0].Why = "+
				"BeganNew and no error", old, n.Chain(), chains, err, old)
		}
	}
}

func TestAFormerChainEndsWholeAndTellsItsLoss(t *testing.T) {
	n, files := unsynced(t)
	edit(t, files[1].Path, func(b []byte) []byte { return b[:len(b)-9] })
	n.config.Node, n.config.BootID = "b", "second"
	n.open()
	must(t, n.Maintain())
	text, err := files[1].Read()
	must(t, err)
	last, err := files[1].lastHashedRecord()
	if lines := slices.Collect(bytes.Lines(text)); err != nil || last.Number != 25 || !last.Body.IsEvent(EventLost) || !bytes.Contains(lines[len(lines)-1], []byte(`"node":"a"`)) {
		t.Errorf("it ends in %q, %v", lines[len(lines)-1], err)
	}
}
