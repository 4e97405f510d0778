package audit

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"
	"uuid"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/store"
	"meridian/store/storepb"
)

// unresolvedWrite is a write whose outcome is not in the audit log yet. The exported fields are decoded from its
// record.
type unresolvedWrite struct {
	Action, Who     string
	Command, Change string
	fields          auditlog.Fields // the fields of its last record, after "event"
	lookups         int             // lookups that found no result
}

// findUnfinished returns the writes for which an earlier process wrote a "begun" record but no "ended" record. It reads
// only the last few files of changes: a node that filled a file had a leader, and so has already resolved the older
// writes.
func findUnfinished(dir string) (writes []unresolvedWrite, err error) {
	const lastFiles = 3
	chains, err := auditlog.ListChains(dir)
	if err != nil {
		return nil, err
	}
	var files []auditlog.File
	for _, chain := range chains {
		more, err := auditlog.ListFiles(filepath.Join(dir, chain), auditlog.Changes)
		if err != nil {
			return nil, err
		}
		files = append(files, auditlog.DedupFiles(more)...)
	}
	byRequest := map[string]auditlog.Fields{}
	var order []string
	for _, f := range files[max(len(files)-lastFiles, 0):] {
		text, err := f.Read()
		if err != nil && !errors.Is(err, auditlog.ErrUnreadable) {
			return nil, err
		}
		for raw := range bytes.Lines(text) {
			rec, _ := auditlog.ParseRecord(raw) // a corrupt record has no body, and matches no case
			switch {
			case rec.Body.IsEvent(auditsearch.EventBegun):
				request := requestIDOf(rec.Body)
				byRequest[request] = rec.Body
				order = append(order, request)
			case rec.Body.IsEvent(auditsearch.EventEnded):
				delete(byRequest, requestIDOf(rec.Body))
			}
		}
	}
	for _, request := range order {
		if body, ok := byRequest[request]; ok {
			u := unresolvedWrite{fields: fieldsAfterEvent(body, auditsearch.EventBegun)}
			if err := body.Decode(&u); err != nil {
				return nil, err
			}
			writes = append(writes, u)
			delete(byRequest, request)
		}
	}
	return writes, nil
}

// requestIDOf returns the "request" field of a record's body, or "" if there is none.
func requestIDOf(body auditlog.Fields) string {
	_, rest, _ := bytes.Cut(body, []byte(`"request":"`))
	id, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(id)
}

// fieldsAfterEvent returns a copy of body without its leading "event" field, which must have the given value.
func fieldsAfterEvent(body auditlog.Fields, event string) auditlog.Fields {
	return slices.Clone(body[len(auditlog.Fields{}.Event(event)):])
}

// recoverUnfinished writes an "ended" record for each write that a crash interrupted, with OutcomeUnknown if the region
// has no result for it. It retries until the node is unsealed and the region has a leader, or until ctx is done.
func (r *Recorder) recoverUnfinished(ctx context.Context, writes []unresolvedWrite) {
	retry := wait.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for len(writes) > 0 && retry.Wait(ctx) {
		results, err := r.lookUpResults(ctx, writes)
		if err != nil {
			continue
		}
		for i, u := range writes {
			body := u.outcomeBody(auditsearch.EventEnded, results[i]).Flag("recovered", true)
			r.logError(r.log.WriteOrQueue(auditlog.Changes, body))
		}
		return
	}
}

// lookUpResults returns the stored result of each write's command, or nil where the region has none. The read is
// linearizable, so it sees every committed command. It returns [auditlog.ErrSealed] while the node is sealed.
func (r *Recorder) lookUpResults(ctx context.Context, writes []unresolvedWrite) ([]*storepb.Result, error) {
	if r.keys() == nil {
		return nil, auditlog.ErrSealed
	}
	results := make([]*storepb.Result, len(writes))
	err := r.node.ReadWith(ctx, node.ReadOptions{Linearizable: true}, func(v *store.View) (err error) {
		for i, u := range writes {
			if id, parseErr := uuid.Parse(u.Command); parseErr == nil && err == nil {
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

// preparatoryChanges are the commands after which a request may propose further commands. The same is true of every
// command of actionImportUser.
var preparatoryChanges = []string{"UseNonce", "UseImportToken", "AddKeyVersion"}

const actionImportUser = "ImportUser"

// outcomeBody returns the body of the record that gives the write's outcome; result may be nil. If only a preparatory
// command of a request is known to have succeeded, the outcome of the request itself is unknown.
func (u *unresolvedWrite) outcomeBody(event string, result *storepb.Result) auditlog.Fields {
	m := append(auditlog.Fields{}.Event(event), u.fields...)
	if result == nil {
		return m.Text("outcome", auditsearch.OutcomeUnknown)
	}
	isPreparatory := slices.Contains(preparatoryChanges, u.Change) || u.Action == actionImportUser
	if u.Who != node.Principal && result.Code == storepb.Code_OK && isPreparatory {
		return m.Text("outcome", auditsearch.OutcomeUnknown).Text("command_outcome", auditsearch.OutcomeOK)
	}
	return m.Text("outcome", result.Code.String())
}
