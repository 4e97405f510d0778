//go:build faults

package faults

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"meridian/cluster/audit/auditlog"
)

func trailIn(data string) string { return filepath.Join(data, "audit") }

// trailFolders are those of all members that the region has had.
func (r *region) trailFolders() (folders []string) {
	for _, n := range r.hosts() {
		for _, data := range append([]string{n.data}, n.former...) {
			if _, err := os.Stat(trailIn(data)); err == nil {
				folders = append(folders, trailIn(data))
			}
		}
	}
	return folders
}

// entry is a line of a request, or of what the region does itself, as far as the suite looks at it.
type entry struct {
	Event, Request, Action, Reason, Outcome string
	Recovered                               bool
	Params                                  struct{ NodeId string }

	chain *chain
}

// chain is what one has, beside its entries.
type chain struct {
	name, folder string
	held         []auditlog.Checkpoint // in its file
	notes        map[string]string     // the checkpoints in its lines, with their events
}

// trails is what the trails of a region have.
type trails struct {
	chains   []*chain
	current  map[*node]*chain // of the servers that run
	requests map[string][]entry
	hashes   map[auditlog.Hash]bool
}

// readTrails reads the lines of some kinds.
func (r *region) readTrails(kinds ...auditlog.Kind) (*trails, error) {
	t := &trails{current: map[*node]*chain{}, requests: map[string][]entry{}, hashes: map[auditlog.Hash]bool{}}
	for _, folder := range r.trailFolders() {
		names, err := auditlog.ListChains(folder)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			c := &chain{name: name, folder: folder, notes: map[string]string{}}
			if err := t.read(c, kinds); err != nil {
				return nil, err
			}
			for _, n := range r.hosts() {
				if n.runs() && trailIn(n.data) == folder {
					t.current[n] = c
				}
			}
		}
	}
	return t, nil
}

func (n *node) runs() bool { return n.proc != nil && n.proc.running() }

func (t *trails) read(c *chain, kinds []auditlog.Kind) (err error) {
	dir := filepath.Join(c.folder, c.name)
	if c.held, err = auditlog.ReadCheckpoints(dir); err != nil && !errors.Is(err, fs.ErrNotExist) { // it was killed as it began
		return err
	}
	t.chains = append(t.chains, c)
	for _, kind := range kinds {
		files, err := auditlog.ListFiles(dir, kind)
		if err != nil {
			return err
		}
		for _, f := range auditlog.DedupFiles(files) {
			text, err := f.Read()
			if err != nil {
				return err
			}
			for raw := range bytes.Lines(text) {
				if l, err := auditlog.ParseRecord(raw); err == nil { // the others are for verify to judge
					if err := t.add(c, l); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}

func (t *trails) add(c *chain, l auditlog.Record) error {
	t.hashes[l.Hash] = true
	e := entry{Event: word(l.Body, "event"), Request: word(l.Body, "request"), chain: c}
	if note, ok := l.Body.SignedNote(); ok {
		c.notes[note] = e.Event
	}
	if e.Request == "" {
		return nil
	}
	if l.Stream.Kind == auditlog.Uses { // too many for a decoder
		e.Action, e.Outcome = word(l.Body, "action"), word(l.Body, "outcome")
	} else if err := l.Body.Decode(&e); err != nil {
		return err
	}
	t.requests[e.Request] = append(t.requests[e.Request], e)
	return nil
}

// word is a member whose text has no quotes.
func word(body auditlog.Fields, name string) string {
	_, rest, _ := bytes.Cut(body, []byte(`"`+name+`":"`))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(value)
}

// only returns the entries of an event.
func only(event string, all []entry) (some []entry) {
	for _, e := range all {
		if e.Event == event {
			some = append(some, e)
		}
	}
	return some
}
