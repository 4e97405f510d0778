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

func auditDirIn(data string) string { return filepath.Join(data, "audit") }

// auditDirs returns the audit directories of all present and former members.
func (r *region) auditDirs() (folders []string) {
	for _, n := range r.hosts() {
		for _, data := range append([]string{n.DataDir}, n.former...) {
			if _, err := os.Stat(auditDirIn(data)); err == nil {
				folders = append(folders, auditDirIn(data))
			}
		}
	}
	return folders
}

// entry has the fields of an audit record that the suite reads.
type entry struct {
	Event, Request, Action, Reason, Outcome string
	Recovered                               bool
	Params                                  struct{ NodeId string }

	chain *chain
}

// chain is one hash chain of records in a node's audit log. The records about API requests are not stored here, but in
// auditLogs.requests.
type chain struct {
	name, folder string
	held         []auditlog.Checkpoint // the signed checkpoints in the chain's CHECKPOINTS file
	notes        map[string]string     // maps each signed checkpoint that a record contains to that record's event
}

// auditLogs holds the contents of all audit logs of a region.
type auditLogs struct {
	chains   []*chain
	current  map[*host]*chain // the hash chain to which each running server appends
	requests map[string][]entry
	hashes   map[auditlog.Hash]bool
}

// readAuditLogs reads the audit records of the given kinds.
func (r *region) readAuditLogs(kinds ...auditlog.Kind) (*auditLogs, error) {
	t := &auditLogs{current: map[*host]*chain{}, requests: map[string][]entry{}, hashes: map[auditlog.Hash]bool{}}
	for _, folder := range r.auditDirs() {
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
				if n.runs() && auditDirIn(n.DataDir) == folder {
					t.current[n] = c
				}
			}
		}
	}
	return t, nil
}

func (n *host) runs() bool { return n.proc != nil && n.proc.Running() }

func (t *auditLogs) read(c *chain, kinds []auditlog.Kind) (err error) {
	dir := filepath.Join(c.folder, c.name)
	// A new hash chain may have no checkpoint file yet.
	if c.held, err = auditlog.ReadCheckpoints(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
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
				// Skip malformed records, because the audit log's verifier reports them.
				if l, err := auditlog.ParseRecord(raw); err == nil {
					if err := t.add(c, l); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}

func (t *auditLogs) add(c *chain, l auditlog.Record) error {
	t.hashes[l.Hash] = true
	e := entry{Event: stringField(l.Body, "event"), Request: stringField(l.Body, "request"), chain: c}
	if note, ok := l.Body.SignedNote(); ok {
		c.notes[note] = e.Event
	}
	if e.Request == "" {
		return nil
	}
	// Records of key use are so many that decoding them as JSON would be too slow.
	if l.Stream.Kind == auditlog.Uses {
		e.Action = stringField(l.Body, "action")
		e.Outcome = stringField(l.Body, "outcome")
	} else if err := l.Body.Decode(&e); err != nil {
		return err
	}
	t.requests[e.Request] = append(t.requests[e.Request], e)
	return nil
}

// stringField returns a string field of a JSON record. The value must contain no quotes.
func stringField(body auditlog.Fields, name string) string {
	_, rest, _ := bytes.Cut(body, []byte(`"`+name+`":"`))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(value)
}

// only returns the audit records whose event has the given name.
func only(event string, all []entry) (some []entry) {
	for _, e := range all {
		if e.Event == event {
			some = append(some, e)
		}
	}
	return some
}
