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

// auditFiles returns the files of one kind in the hash chain of audit records that a node is currently writing.
func (r *run) auditFiles(n *host, kind auditlog.Kind) []auditlog.File {
	r.Helper()
	files, err := auditlog.ListFiles(r.lastChain(n), kind)
	r.must(err)
	return files
}

func (r *run) lastChain(n *host) (dir string) {
	r.Helper()
	chains, err := auditlog.ListChains(auditDirIn(n.DataDir))
	r.must(err)
	return filepath.Join(auditDirIn(n.DataDir), chains[len(chains)-1])
}

// signedUses returns how many records in a node's audit log of key uses are covered by a signed checkpoint.
func (r *run) signedUses(n *host) (lines uint64) {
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

// failAuditLog temporarily fails all writes to a node's current audit file with EIO. The node must reject requests and
// report the reason, and must recover without a restart.
func (r *run) failAuditLog(n *host, kind auditlog.Kind, action string, params map[string]string) {
	c := r.load.caller("unrecorded")
	server := n.proc
	defer c.close()
	r.withFault("EIO on the trail's "+string(kind), []*host{n}, func() {
		last := func() string { files := r.auditFiles(n, kind); return files[len(files)-1].Path }
		var t *tracer
		for failing := false; !failing; {
			path := last()
			t = r.trace(n, callWrite, []string{path}, "-e", "inject="+callWrite+":error=EIO")
			r.retry(func() error {
				_, why := n.ready()
				failing = strings.Contains(why, "audit log") && strings.Contains(why, "input/output error")
				return checkEqual("/readyz says why: "+why, failing || last() != path, true)
			})
			if !failing { // The node has switched to a new audit file, so inject the error again.
				t.detach()
			}
		}
		if o := c.try(r.Context(), n, op{Action: action}, params, nil); !o.unrecorded() {
			r.Errorf("%s while the audit log of %s fails: %s %s %s, want an error that names the audit log", action,
				kind, o.Outcome, o.Code, o.Error)
		}
		t.detach()
		r.region.waitReady(n)
		r.retry(func() error {
			return checkEqual(action+" afterwards", c.try(r.Context(), n, op{Action: action}, params, nil).Outcome, done)
		})
	})
	if !server.Running() {
		r.Errorf("%s has ended%s", n.ID, n.LogTail())
	}
}

// auditVolumeBytes is the size of the audit log's own volume in the full-disk scenario. It is larger than lowWater, the
// minimum of free space, so the empty volume does not already count as full.
const auditVolumeBytes = 48 << 20

// fillAuditVolume keeps the volume of a node's audit log completely full, while the node serves enough cryptographic
// calls to fill several audit files. The node must keep serving.
func (r *run) fillAuditVolume(n *host) {
	c := r.load.caller("crypto-wordy")
	defer c.close()
	params := map[string]string{"KeyId": r.load.stable, "Reason": strings.Repeat("full ", 200)}
	r.withFault("full volume for the trail", nil, func() {
		begun := map[uint64]bool{}
		for end := time.Now().Add(waitLimit); len(begun) < 6; c.pause(r.Context(), time.Millisecond) {
			if time.Now().After(end) {
				r.Fatalf("%s started only the audit files %v, want 6%s", n.ID, begun, n.LogTail())
			}
			r.fill(auditDirIn(n.DataDir), 0)
			c.try(r.Context(), n, op{Action: "GenerateDataKey", Object: r.load.stable}, params, nil)
			files := r.auditFiles(n, auditlog.Uses)
			begun[files[len(files)-1].First] = true
		}
		r.retry(func() error { return checkEqual("the audit log records an eviction", r.hasEvictedUses(n), true) })
		r.must(os.Remove(filler(auditDirIn(n.DataDir))))
	})
}

func (r *run) hasEvictedUses(n *host) bool {
	for _, f := range r.auditFiles(n, auditlog.Uses) {
		text, _ := f.Read() // Ignore the error: the node may have deleted this file too, to free space.
		if bytes.Contains(text, []byte(`"event":"removed","why":"disk full"`)) {
			return true
		}
	}
	return false
}

// rebuildAuditLog rewrites a node's audit log as a power loss could have left it. began and ended are copies of the
// data directory from the start and the end of the strace recording. Compressed files and the CHECKPOINTS file stay
// intact, because the node syncs them before it renames them into place.
func (r *run) rebuildAuditLog(n *host, began, ended string, recorded map[string]*recording) {
	r.Helper()
	dir := auditDirIn(n.DataDir)
	r.must(errors.Join(os.RemoveAll(dir), copyDir(auditDirIn(ended), dir)))
	for _, path := range r.glob(dir, "*", "*.jsonl") {
		f := recorded[path]
		if f == nil {
			continue
		}
		err := copyFile(began+strings.TrimPrefix(path, n.DataDir), path)
		if errors.Is(err, fs.ErrNotExist) {
			// The file was created during the recording. If nothing of it was synced, it may be lost entirely.
			if err = os.Remove(path); f.durable == 0 && r.rand.IntN(2) == 0 {
				r.must(err)
				continue
			}
		}
		r.must(errors.Join(err, f.rebuild(path, r.rand)))
	}
	markers := r.glob(dir, "running-*")
	r.must(checkEqual("markers of a running node", len(markers), 1))
	r.must(os.Rename(markers[0], filepath.Join(dir, "running-before-the-loss")))
}
