//go:build faults

package faults

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	verifier "meridian/cluster/audit/verify"
)

// losePower has all three machines lose power at one instant under load: what
// was not synced is gone in part, and the last write is torn. One recording is
// rebuilt several times, each with other parts lost.
func losePower(r *run) {
	variants := rounds(2, 8)
	lost, files := 0, 0
	careful := r.region.nodes[0]
	careful.args, r.syncsAlways = []string{"--set", "audit.sync=always"}, careful.member
	for range rounds(1, 10) {
		r.broken("lose power", r.region.nodes, func() {
			r.load.history.hold(func() {
				r.region.stop(r.region.nodes...)
				for _, n := range r.region.nodes {
					r.must(copyFresh(n.data, n.data+".base"))
				}
				r.region.prefix = func(n *node) []string { return record(n.log + ".record") }
				r.region.start(r.region.nodes...)
				r.region.prefix = nil
				r.region.waitReady(r.region.nodes...)
			})
			// Some lines of the load have a checkpoint, and some have none.
			n := oneOf(r, r.region.without(careful))
			signed := r.signedUses(n)
			r.until(func() error { return same("a new checkpoint of "+n.id, r.signedUses(n) > signed+100, true) })
			r.settle(r.between(200*time.Millisecond, time.Second))
			r.region.kill(r.region.nodes...)
			r.load.history.hold(func() {
				recordings := map[*node]map[string]*recording{}
				for _, n := range r.region.nodes {
					recordings[n] = r.recorded(n)
					r.must(copyFresh(n.data, n.data+".end"))
					for _, path := range stateFiles(n) {
						files++
						if f := recordings[n][path]; f.durable < len(f.changes) {
							lost++
						}
					}
				}
				for variant := range variants {
					for _, n := range r.region.nodes {
						r.must(copyFresh(n.data+".base", n.data))
						for _, path := range stateFiles(n) {
							r.must(recordings[n][path].rebuild(path, r.rand))
						}
						r.rebuildTrail(n, n.data+".base", n.data+".end", recordings[n])
					}
					r.region.start(r.region.nodes...)
					r.region.waitReady(r.region.nodes...)
					if variant < variants-1 {
						r.judgeVariant()
					}
				}
			})
		})
		r.settle(time.Second)
	}
	r.number("files with writes lost", "%d of %d", lost, files)
}

// judgeVariant reads all counters on what was rebuilt, and kills it. What was not acknowledged
// may be there in one variant and not in the next: each is judged by itself.
func (r *run) judgeVariant() {
	r.Helper()
	after := &history{began: r.load.history.began}
	r.readAll(after)
	ops := append(r.load.history.all(), after.all()...)
	for _, text := range verify(ops).violations {
		r.Error(text)
	}
	r.judgeTrails(ops)
}

// recorded is what happened to the files of one node.
func (r *run) recorded(n *node) map[string]*recording {
	r.Helper()
	log, err := os.Open(n.log + ".record")
	r.must(err)
	defer log.Close()
	all, err := replay(log)
	r.must(err)
	for _, path := range stateFiles(n) {
		if all[path] == nil {
			r.Fatalf("nothing that %s wrote to %s was recorded", n.id, path)
		}
	}
	return all
}

// wantLinesLost shows that the trails were hit.
func wantLinesLost(r *run, _ *verifier.Result) {
	if r.missing == 0 {
		r.Error("no line of a trail was lost")
	}
}

// copyFresh makes to a copy of from and nothing else.
func copyFresh(from, to string) error {
	if filepath.Dir(from) != filepath.Dir(to) {
		return errors.New("not beside each other")
	}
	return errors.Join(os.RemoveAll(to), copyFolder(from, to))
}
