package audit

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/google/uuid"

	"meridian/cluster"
	"meridian/cluster/audit/trail"
	"meridian/store"
	"meridian/store/storepb"
)

// unfinished is a write that an earlier process has begun and not ended.
type unfinished struct {
	Action, Who     string
	Command, Change string
	rest            trail.Members // of its last line, behind the event
}

// findUnfinished reads the last changes, as they are before this process has begun any. A start gives them their outcomes before it
// could fill a file, and may itself begin one.
func findUnfinished(dir string) (open []unfinished, err error) {
	const lastFiles = 3
	chains, err := trail.Chains(dir)
	if err != nil {
		return nil, err
	}
	var files []trail.File
	for _, chain := range chains {
		more, err := trail.Files(filepath.Join(dir, chain), trail.Changes)
		if err != nil {
			return nil, err
		}
		files = append(files, trail.Distinct(more)...)
	}
	byRequest := map[string]trail.Members{}
	var order []string
	for _, f := range files[max(len(files)-lastFiles, 0):] {
		text, err := f.Read()
		if err != nil && !errors.Is(err, trail.ErrUnreadable) {
			return nil, err
		}
		for raw := range bytes.Lines(text) {
			switch l, _ := trail.ParseLine(raw); { // one that is damaged has no body
			case l.Body.Is(EventBegun):
				byRequest[requestOf(l.Body)], order = l.Body, append(order, requestOf(l.Body))
			case l.Body.Is(EventEnded):
				delete(byRequest, requestOf(l.Body))
			}
		}
	}
	for _, request := range order {
		if body, ok := byRequest[request]; ok {
			u := unfinished{rest: slices.Clone(body[len(trail.Members{}.Event(EventBegun)):])}
			if err := body.Decode(&u); err != nil {
				return nil, err
			}
			open = append(open, u)
			delete(byRequest, request)
		}
	}
	return open, nil
}

func requestOf(body trail.Members) string {
	_, rest, _ := bytes.Cut(body, []byte(`"request":"`))
	id, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(id)
}

// finish gives the unfinished writes the outcomes that the region remembers, as of a state that has all that is committed.
func (r *Recorder) finish(ctx context.Context, open []unfinished) error {
	results := make([]*storepb.Result, len(open))
	err := r.node.ReadWith(ctx, cluster.ReadOptions{Linearizable: true}, func(v *store.View) (err error) {
		for i, u := range open {
			if id, noID := uuid.Parse(u.Command); noID == nil && err == nil {
				results[i], err = v.Result(id)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	for i, u := range open {
		m := append(trail.Members{}.Event(EventEnded), u.rest...)
		r.complain(r.trail.Owe(trail.Changes, u.appendOutcome(m, results[i]).Flag("recovered", true)))
	}
	return nil
}

// preparing are the changes after which a request may go on with others.
var preparing = []string{"UseNonce", "UseImportToken", "AddKeyVersion"}

func (u *unfinished) appendOutcome(m trail.Members, result *storepb.Result) trail.Members {
	if result == nil {
		return m.Text("outcome", OutcomeUnknown)
	}
	if u.Who != cluster.Principal && result.Code == storepb.Code_OK && (slices.Contains(preparing, u.Change) || u.Action == "ImportUser") {
		return m.Text("outcome", OutcomeUnknown).Text("command_outcome", OutcomeOK)
	}
	return m.Text("outcome", result.Code.String())
}
