//go:build faults

package faults

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
)

// trailFiles are those of a kind in the last chain of a node.
func (r *run) trailFiles(n *node, kind auditlog.Kind) []auditlog.File {
	r.Helper()
	files, err := auditlog.ListFiles(r.lastChain(n), kind)
	r.must(err)
	return files
}

func (r *run) lastChain(n *node) (dir string) {
	r.Helper()
	chains, err := auditlog.ListChains(trailIn(n.data))
	r.must(err)
	return filepath.Join(trailIn(n.data), chains[len(chains)-1])
}

// signedUses is how far a node has signed them.
func (r *run) signedUses(n *node) (lines uint64) {
	r.Helper()
	dir := r.lastChain(n)
	held, err := auditlog.ReadCheckpoints(dir)
	r.must(err)
	for _, c := range held {
		if c.Stream == (auditlog.Stream{Chain: filepath.Base(dir), Kind: auditlog.Uses}) {
			lines = max(lines, c.LastRecord)
		}
	}
	return lines
}

// failTrail has EIO for each write of a file of the trail, and then no more. The node refuses meanwhile, and says why.
func (r *run) failTrail(n *node, kind auditlog.Kind, action string, params map[string]string) {
	c, server := r.load.caller("unrecorded"), n.proc
	defer c.close()
	r.broken("EIO on the trail's "+string(kind), []*node{n}, func() {
		last := func() string { files := r.trailFiles(n, kind); return files[len(files)-1].Path }
		var t *tracer
		for failing := false; !failing; {
			path := last()
			t = r.trace(n, callWrite, []string{path}, "-e", "inject="+callWrite+":error=EIO")
			r.until(func() error {
				_, why := n.ready()
				failing = strings.Contains(why, "audit log") && strings.Contains(why, "input/output error")
				return same("/readyz says why: "+why, failing || last() != path, true)
			})
			if !failing { // the file was full
				t.detach()
			}
		}
		if o := c.try(r.Context(), n, op{Action: action}, params, nil); !o.unrecorded() {
			r.Errorf("%s while no %s are written: %s %s %s", action, kind, o.Outcome, o.Code, o.Error)
		}
		t.detach()
		r.region.waitReady(n)
		r.until(func() error {
			return same(action+" afterwards", c.try(r.Context(), n, op{Action: action}, params, nil).Outcome, done)
		})
	})
	if !server.running() {
		r.Errorf("%s has ended%s", n.id, n.logTail())
	}
}

// trailVolumeBytes leaves room above the low-water mark.
const trailVolumeBytes = 48 << 20

// fillTrail keeps the volume of a node's trail full to the last byte while several files of uses are written. The node is not broken.
func (r *run) fillTrail(n *node) {
	c := r.load.caller("crypto-wordy")
	defer c.close()
	params := map[string]string{"KeyId": r.load.stable, "Reason": strings.Repeat("full ", 200)}
	r.broken("full volume for the trail", nil, func() {
		begun := map[uint64]bool{}
		for end := time.Now().Add(patience); len(begun) < 6; c.pause(r.Context(), time.Millisecond) {
			if time.Now().After(end) {
				r.Fatalf("%s has begun the files %v%s", n.id, begun, n.logTail())
			}
			r.fill(trailIn(n.data), 0)
			c.try(r.Context(), n, op{Action: "GenerateDataKey", Object: r.load.stable}, params, nil)
			files := r.trailFiles(n, auditlog.Uses)
			begun[files[len(files)-1].First] = true
		}
		r.until(func() error { return same("a line says that uses gave way", r.gaveWay(n), true) })
		r.must(os.Remove(filler(trailIn(n.data))))
	})
}

func (r *run) gaveWay(n *node) bool {
	for _, f := range r.trailFiles(n, auditlog.Uses) {
		text, _ := f.Read() // it may have given way itself
		if bytes.Contains(text, []byte(`"event":"removed","why":"disk full"`)) {
			return true
		}
	}
	return false
}

// rebuildTrail brings a trail to what a disk may hold after a loss of power, from how it was when the recording began and at its end.
// Packed files and CHECKPOINTS are synced before they get their names.
func (r *run) rebuildTrail(n *node, began, ended string, recorded map[string]*recording) {
	r.Helper()
	dir := trailIn(n.data)
	r.must(errors.Join(os.RemoveAll(dir), copyFolder(trailIn(ended), dir)))
	for _, path := range r.matching(dir, "*", "*.jsonl") {
		f := recorded[path]
		if f == nil {
			continue
		}
		err := copyFile(began+strings.TrimPrefix(path, n.data), path)
		if errors.Is(err, fs.ErrNotExist) {
			if err = os.Remove(path); f.durable == 0 && r.rand.IntN(2) == 0 { // nor was its name synced
				r.must(err)
				continue
			}
		}
		r.must(errors.Join(err, f.rebuild(path, r.rand)))
	}
	markers := r.matching(dir, "running-*")
	r.must(same("markers of a running node", len(markers), 1))
	r.must(os.Rename(markers[0], filepath.Join(dir, "running-before-the-loss")))
}
