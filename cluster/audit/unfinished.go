package audit

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/uuid"

	"meridian/cluster"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/wait"
	"meridian/store"
	"meridian/store/storepb"
)

// unfinished is a write whose outcome is wanted.
type unfinished struct {
	Action, Who     string
	Command, Change string
	rest            auditlog.Members // of its last line, behind the event
	looks           int              // for its result, in vain
}

// findUnfinished returns those that an earlier process has begun and not ended. They are in the last files: a node that can fill
// one has a leader, and has given the older ones their outcomes.
func findUnfinished(dir string) (open []unfinished, err error) {
	const lastFiles = 3
	chains, err := auditlog.Chains(dir)
	if err != nil {
		return nil, err
	}
	var files []auditlog.File
	for _, chain := range chains {
		more, err := auditlog.Files(filepath.Join(dir, chain), auditlog.Changes)
		if err != nil {
			return nil, err
		}
		files = append(files, auditlog.Distinct(more)...)
	}
	byRequest := map[string]auditlog.Members{}
	var order []string
	for _, f := range files[max(len(files)-lastFiles, 0):] {
		text, err := f.Read()
		if err != nil && !errors.Is(err, auditlog.ErrUnreadable) {
			return nil, err
		}
		for raw := range bytes.Lines(text) {
			switch l, _ := auditlog.ParseLine(raw); { // one that is damaged has no body
			case l.Body.Is(EventBegun):
				byRequest[requestOf(l.Body)], order = l.Body, append(order, requestOf(l.Body))
			case l.Body.Is(EventEnded):
				delete(byRequest, requestOf(l.Body))
			}
		}
	}
	for _, request := range order {
		if body, ok := byRequest[request]; ok {
			u := unfinished{rest: behindEvent(body, EventBegun)}
			if err := body.Decode(&u); err != nil {
				return nil, err
			}
			open = append(open, u)
			delete(byRequest, request)
		}
	}
	return open, nil
}

func requestOf(body auditlog.Members) string {
	_, rest, _ := bytes.Cut(body, []byte(`"request":"`))
	id, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(id)
}

func behindEvent(body auditlog.Members, event string) auditlog.Members {
	return slices.Clone(body[len(auditlog.Members{}.Event(event)):])
}

// finish gives the unfinished writes their outcomes, as soon as the region has a leader.
func (r *Recorder) finish(ctx context.Context, open []unfinished) {
	retry := wait.Backoff{Least: 50 * time.Millisecond, Most: time.Second}
	for len(open) > 0 && retry.Wait(ctx) {
		results, err := r.results(ctx, open)
		if err != nil {
			continue
		}
		for i, u := range open {
			r.complain(r.trail.Owe(auditlog.Changes, u.line(EventEnded, results[i]).Flag("recovered", true)))
		}
		return
	}
}

// results returns what the region remembers of each command, as of a state that has all that is committed.
func (r *Recorder) results(ctx context.Context, open []unfinished) ([]*storepb.Result, error) {
	if r.keys() == nil {
		return nil, auditlog.ErrSealed
	}
	results := make([]*storepb.Result, len(open))
	err := r.node.ReadWith(ctx, cluster.ReadOptions{Linearizable: true}, func(v *store.View) (err error) {
		for i, u := range open {
			if id, noID := uuid.Parse(u.Command); noID == nil && err == nil {
				results[i], err = v.Result(id[:])
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return results, nil
}

// preparing are the changes after which a request may go on with others, and so are all of importUser.
var preparing = []string{"UseNonce", "UseImportToken", "AddKeyVersion"}

const importUser = "ImportUser"

func (u *unfinished) line(event string, result *storepb.Result) auditlog.Members {
	m := append(auditlog.Members{}.Event(event), u.rest...)
	switch {
	case result == nil:
		return m.Text("outcome", OutcomeUnknown)
	case u.Who != cluster.Principal && result.Code == storepb.Code_OK && (slices.Contains(preparing, u.Change) || u.Action == importUser):
		return m.Text("outcome", OutcomeUnknown).Text("command_outcome", OutcomeOK)
	}
	return m.Text("outcome", result.Code.String())
}
