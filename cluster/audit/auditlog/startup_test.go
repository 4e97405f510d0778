package auditlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"meridian/store/storetest/must"
)

// The log is reopened after a clean close, a crash (Abort) and another clean close. It must keep its hash chain and all
// 3 × 30 records. Only the start after the crash may be recorded as following a crash.
func TestRestartContinuesTheChain(t *testing.T) {
	n := newNode(t, "a")
	chain := n.Chain()
	for round, end := range []func(*Log) error{(*Log).Close, (*Log).Abort, (*Log).Close} {
		n.fill(Uses, 30)
		must.OK(t, errors.Join(n.Maintain(), end(n.Log)))
		n.open()
		if started := n.events(Changes, EventStarted); n.Chain() != chain || started[round+1].AfterCrash != (round == 1) {
			t.Errorf("round %d: got the chain %s and the start events %+v; "+
				"want the chain %s, and AfterCrash only after round 1", round, n.Chain(), started, chain)
		}
	}
	if len(n.events(Uses, "use")) != 90 || len(n.events(Uses, EventLost)) > 0 {
		t.Errorf("got %d uses and the losses %+v; want 90 and none",
			len(n.events(Uses, "use")), n.events(Uses, EventLost))
	}
}

func TestCloseWritesCheckpointsForAllRecords(t *testing.T) {
	n := newNode(t, "a")
	n.fill(Uses, 3)
	must.OK(t, n.Close())
	held, err := ReadCheckpoints(n.chainDir())
	must.OK(t, err)
	for i, kind := range Kinds {
		lines := n.records(kind)
		if last := lines[len(lines)-1]; held[i].LastRecord != last.Number || held[i].Hash != last.Hash {
			t.Errorf("%s end at %d, the checkpoint at %d", kind, last.Number, held[i].LastRecord)
		}
	}
}

// unsynced returns a node that has crashed, and the two audit files in which it has recorded uses of keys. A signed
// checkpoint covers records 1 to 4. Records 5 to 25 were written after the last sync.
func unsynced(t *testing.T) (*node, []File) {
	n := newNode(t, "a")
	n.fill(Uses, 3)
	must.OK(t, n.Checkpoint())
	n.fill(Uses, 20)
	must.OK(t, n.Abort())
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

// A node crashes before it has synced records 5 to 25, which are in two files. Each case damages the first file, and
// may delete the second. The next start must continue the hash chain, and log one event about the possible loss. That
// event's field After is the last intact record, and its field Seen is the highest record number found on disk.
func TestStartReportsTheLossOfUnsyncedRecords(t *testing.T) {
	for name, c := range map[string]struct {
		bootID         string // "first" if only the process was killed, "second" after a reboot
		damage         func(firstFile []byte) []byte
		keepSecondFile bool
		want           eventFields
	}{
		"cut after a record": {
			"second", func(b []byte) []byte { return b[:lineEnd(b, 7)] }, false,
			eventFields{Cause: LostPower, After: 7, Seen: 7},
		},
		"cut within a record": {
			"second", func(b []byte) []byte { return b[:lineEnd(b, 7)+9] }, false,
			eventFields{Cause: LostPower, After: 7, Seen: 7},
		},
		"cut, but a later file survives": {
			"second", func(b []byte) []byte { return b[:lineEnd(b, 7)] }, true,
			eventFields{Cause: LostPower, After: 7, Seen: 25},
		},
		"a zeroed sector": {
			"second", func(b []byte) []byte { clear(b[lineEnd(b, 6):][:512]); return b }, true,
			eventFields{Cause: LostPower, After: 6, Seen: 25},
		},
		"no visible damage": {
			"second", func(b []byte) []byte { return b }, true,
			eventFields{Cause: LostPower, After: 25, Seen: 25},
		},
		"killed while writing a record": {
			"first", func(b []byte) []byte { return b[:lineEnd(b, 7)+9] }, false,
			eventFields{Cause: LostTorn, After: 7, Seen: 7},
		},
	} {
		t.Run(name, func(t *testing.T) {
			n, files := unsynced(t)
			chain := n.Chain()
			edit(t, files[0].Path, c.damage)
			if !c.keepSecondFile {
				must.OK(t, os.Remove(files[1].Path))
			}
			n.config.BootID = c.bootID
			n.open()
			if n.Chain() != chain {
				t.Errorf("the chain is %s; want still %s", n.Chain(), chain)
			}
			if lost := n.events(Uses, EventLost); !slices.Equal(lost, []eventFields{c.want}) {
				t.Errorf("the reported losses are %+v; want only %+v", lost, c.want)
			}
			must.OK(t, n.Abort())
			n.open()
			if got := len(n.events(Uses, EventLost)); got != 1 {
				t.Errorf("after another start, %d losses are reported; want still 1", got)
			}
		})
	}
}

// If records that a signed checkpoint covers are damaged, someone may have tampered with them. At startup, the audit
// log must leave those files untouched, as evidence, and begin a new hash chain.
func TestStartDoesNotRepairSignedRecords(t *testing.T) {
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
				t.Errorf("%s: the start changed %s (error %v); want it to remain %x", name, f.Path, err, was)
			}
		}
		if n.chainDir() == old {
			t.Errorf("%s: the chain is still %s; want a new one", name, n.Chain())
		}
		n.wantChainBegan(BeganCorrupt)
		if want := filepath.Base(old) + "/uses/4"; !slices.Contains(n.follows(), want) {
			t.Errorf("%s: the new chain follows %q; want it to follow %s", name, n.follows(), want)
		}
	}
}

// follows returns the ids of the records in earlier hash chains that the current chain names as its predecessors. It
// reads them from the current chain's "follows" events.
func (n *node) follows() (ids []string) {
	for _, event := range n.events(Changes, EventFollows) {
		c, err := ParseCheckpoint(event.Note)
		must.OK(n.tb, err)
		ids = append(ids, RecordID(c.Stream, c.LastRecord))
	}
	return ids
}

// The same directory is opened with another disk identity (Incarnation), and then with another node id. Each must begin
// a new hash chain.
func TestAnotherDiskOrNodeHasAnotherChain(t *testing.T) {
	n := newNode(t, "a")
	for _, change := range []func(){func() { n.config.Incarnation = []byte("next") }, func() { n.config.Node = "b" }} {
		must.OK(t, n.Close())
		old := n.Chain()
		change()
		n.clock.Add(-1e9) // The new chain must sort last, even though the clock goes back.
		n.open()
		chains, err := ListChains(n.config.Dir)
		must.OK(t, err)
		if n.Chain() == old {
			t.Errorf("the chain is still %s; want a new one", old)
		}
		if chains[len(chains)-1] != n.Chain() {
			t.Errorf("the chains are %q; want %s last", chains, n.Chain())
		}
		n.wantChainBegan(BeganNew)
	}
}

// A node loses power in the middle of an audit record. It restarts with another node id, and so begins a new hash
// chain. It must still repair the old chain. The last record of the old chain must report that records were lost, and
// carry the old node id.
func TestFormerChainEndsWithARecordOfItsLoss(t *testing.T) {
	n, files := unsynced(t)
	edit(t, files[1].Path, func(b []byte) []byte { return b[:len(b)-9] })
	n.config.Node, n.config.BootID = "b", "second"
	n.open()
	must.OK(t, n.Maintain())
	text, err := files[1].Read()
	must.OK(t, err)
	last, err := files[1].lastHashedRecord()
	must.OK(t, err)
	if last.Number != 25 || !last.Body.IsEvent(EventLost) {
		t.Errorf("the chain ends with record %d, %s; want a loss as record 25", last.Number, last.Body)
	}
	lines := slices.Collect(bytes.Lines(text))
	if line := lines[len(lines)-1]; !bytes.Contains(line, []byte(`"node":"a"`)) {
		t.Errorf("the last record is %q; want it to name node a", line)
	}
}
