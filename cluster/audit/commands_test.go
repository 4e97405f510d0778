package audit

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store/durable"
	"meridian/store/storepb"
	"meridian/store/storetest/fields"
	"meridian/store/storetest/tier"
)

// object is a decoded record, or a part of one.
type object = map[string]any

// actions returns the records of a kind that have an action, without the fields that differ from run to run.
func (n *searchNode) actions(kind auditlog.Kind) (all []object) {
	for _, f := range n.region.files(n.id, kind) {
		text, err := f.Read()
		n.region.must(err)
		for raw := range bytes.Lines(text) {
			record, err := auditlog.ParseRecord(raw)
			n.region.must(err)
			var decoded object
			n.region.must(record.Body.Decode(&decoded))
			if decoded["action"] == nil {
				continue
			}
			if decoded["request"] == nil {
				n.region.Errorf("the record %s has no request id", raw)
			}
			delete(decoded, "request")
			delete(decoded, "command")
			delete(decoded, "micros")
			all = append(all, decoded)
		}
	}
	return all
}

// propose records a command that the region proposes by itself, and its outcome.
func propose(c *storepb.Command, result *storepb.Result, errPropose error) func(*Recorder) error {
	return func(r *Recorder) error {
		c.Id = node.NewCommandID()
		ended, err := r.Proposes(c)
		if err == nil {
			ended(result, errPropose)
		}
		return err
	}
}

// Each action that has no API request must end with a complete record in the stream of changes.
func TestRecordsOfActionsWithoutARequest(t *testing.T) {
	tier.Slow(t)
	key, notDue, version := crypto.KeyID{1}, crypto.KeyID{2}, crypto.VersionID{3}
	ok := &storepb.Result{Code: storepb.Code_OK}
	destroy := &storepb.Command{Body: &storepb.Command_DestroyKeys{
		DestroyKeys: &storepb.DestroyKeys{KeyIds: [][]byte{key[:], notDue[:]}},
	}}
	bothKeys := []any{object{"key": key.String()}, object{"key": notDue.String()}}
	ended := func(action, outcome string, more object) object {
		more["event"] = auditsearch.EventEnded
		more["action"] = action
		more["change"] = action
		more["who"] = node.Principal
		more["outcome"] = outcome
		return more
	}
	for name, c := range map[string]struct {
		record func(*Recorder) error
		want   object
	}{
		"only one of two keys is destroyed": {
			propose(destroy, &storepb.Result{Code: storepb.Code_OK, Destroyed: [][]byte{key[:]}}, nil),
			ended("DestroyKeys", "OK", object{"key": key.String()}),
		},
		"command is not sent": {
			propose(destroy, nil, node.ErrUnavailable),
			ended("DestroyKeys", auditsearch.OutcomeNotSent, object{"keys": bothKeys}),
		},
		"command may have been applied": {
			propose(destroy, nil, node.ErrOutcomeUnknown),
			ended("DestroyKeys", auditsearch.OutcomeUnknown, object{"keys": bothKeys}),
		},
		"new version": {
			propose(&storepb.Command{Body: &storepb.Command_AddKeyVersion{
				AddKeyVersion: &storepb.AddKeyVersion{KeyId: key[:], VersionId: version[:]},
			}}, ok, nil),
			ended("AddKeyVersion", "OK", object{"key": key.String(), "version": version.String()}),
		},
		"keyring": {
			propose(&storepb.Command{Body: &storepb.Command_SetKeyring{
				SetKeyring: &storepb.SetKeyring{Keyring: &storepb.KeyringRecord{Generation: 7}, Change: "rotate"},
			}}, ok, nil),
			ended("SetKeyring", "OK", object{"params": object{"Generation": "7", "Change": "rotate"}}),
		},
		"partner": {
			propose(&storepb.Command{Body: &storepb.Command_RecordPartner{
				RecordPartner: &storepb.RecordPartner{Facts: &storepb.PartnerFacts{Endpoints: []string{"x", "y"}}},
			}}, ok, nil),
			ended("RecordPartner", "OK", object{"params": object{"Endpoints": "x,y"}}),
		},
		"handover": {
			propose(&storepb.Command{Body: &storepb.Command_ChangeHandover{
				ChangeHandover: &storepb.ChangeHandover{Step: storepb.ChangeHandover_MOVE, Id: 9, To: "far"},
			}}, ok, nil),
			ended("ChangeHandover", "OK", object{"params": object{"Step": "move", "HandoverId": "9", "To": "far"}}),
		},
		"failed membership step": {
			func(r *Recorder) error {
				end, err := r.Steps("AddMember", "b")
				if err == nil {
					end(errors.New("leadership lost"))
				}
				return err
			},
			ended("AddMember", auditsearch.OutcomeUnknown, object{"params": object{"NodeId": "b"}}),
		},
		"event": {
			func(r *Recorder) error {
				return r.Happened(node.Event{Action: "Restore", Params: map[string]string{"Index": "5"}})
			},
			object{
				"event": "request", "action": "Restore", "who": node.Principal, "outcome": "OK",
				"params": object{"Index": "5"},
			},
		},
		"order of a linked region": {
			func(r *Recorder) error { return r.RecordOrder("DisableKey", "link/far", "far", []KeyUse{{Key: key}}) },
			object{
				"event": "request", "action": "DisableKey", "who": "link/far", "outcome": "OK",
				"key": key.String(), "params": object{"From": "far", "Scope": "all"},
			},
		},
		"transfer": {
			func(r *Recorder) error { return r.RecordTransfer("far", []KeyUse{{Key: key, Version: version}}) },
			object{
				"event": "request", "action": "SendKeyMaterial", "who": node.Principal, "outcome": "OK",
				"key": key.String(), "version": version.String(), "params": object{"To": "far"},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSearchRegion(t, "a").node("a")
			n.region.must(c.record(n.Recorder))
			changes := n.actions(auditlog.Changes)
			if len(changes) == 0 {
				t.Fatal("the stream of changes has no record of the action")
			}
			if diff := cmp.Diff(c.want, changes[len(changes)-1]); diff != "" {
				t.Errorf("the last record (-want +got):\n%s", diff)
			}
		})
	}
}

// The node deletes the pending event of a restore once Happened returns, so the record must be on disk by then.
func TestEventIsSyncedBeforeHappenedReturns(t *testing.T) {
	n := newSearchRegion(t, "a").node("a")
	realSync := durable.Sync
	defer func() { durable.Sync = realSync }()
	isSynced := false
	durable.Sync = func(file *os.File) error {
		text, err := os.ReadFile(file.Name())
		if err != nil && !errors.Is(err, syscall.EISDIR) {
			t.Error(err)
		}
		isSynced = isSynced || bytes.Contains(text, []byte(`"action":"Restore"`))
		return realSync(file)
	}
	n.region.must(n.Happened(node.Event{Action: "Restore"}))
	if !isSynced {
		t.Error("Happened returned before a sync had covered its record")
	}
}

// The disk fails while the "begun" record is written, so the command is never proposed. The record stays queued, and
// must be followed by an "ended" record. The request itself must not claim a command.
func TestCommandWhoseFirstRecordFailsIsRecordedAsNotSent(t *testing.T) {
	tier.Slow(t)
	r := newSearchRegion(t)
	r.syncsAlways = true
	n := r.start("a", t.TempDir(), 1)
	record := &PendingRecord{RequestID: "1", Action: "DisableKey", Who: "user/a"}
	command := &storepb.Command{
		Id:   node.NewCommandID(),
		Body: &storepb.Command_DisableKey{DisableKey: new(storepb.DisableKey)},
	}
	realSync := durable.Sync
	durable.Sync = func(*os.File) error { return errors.New("input/output error") }
	err := n.BeginCommand(record, command)
	durable.Sync = realSync
	if !errors.Is(err, auditlog.ErrQueued) {
		t.Fatalf("BeginCommand returned %v; want ErrQueued", err)
	}
	if record.HasCommand() {
		t.Error("the request has a command; want none")
	}
	want := []object{
		{"event": "begun", "action": "DisableKey", "change": "DisableKey", "who": "user/a"},
		{"event": "ended", "action": "DisableKey", "change": "DisableKey", "who": "user/a", "outcome": "NOT_SENT"},
	}
	if diff := cmp.Diff(want, n.actions(auditlog.Changes)); diff != "" {
		t.Errorf("the records after the disk has recovered (-want +got):\n%s", diff)
	}
}

// The record that later settles a write is built from these fields. They decide whether the result of the command is
// also that of the request.
func TestWriteWithAnUnknownOutcomeIsTrackedWithAllItsFields(t *testing.T) {
	n := newSearchRegion(t, "a").node("a")
	record := &PendingRecord{RequestID: "1", Action: "RotateKey", Who: "user/a", OutcomeUnknown: true}
	n.region.must(n.BeginCommand(record, &storepb.Command{
		Id:   node.NewCommandID(),
		Body: &storepb.Command_AddKeyVersion{AddKeyVersion: new(storepb.AddKeyVersion)},
	}))
	n.Encode(record)
	n.region.must(n.Finish(record, "InternalFailure", time.Second))

	// A lookup that fails for lack of a leader does not count against the limit.
	n.region.leaderless.Store(true)
	for range maxResultLookups {
		n.resolveInDoubt(t.Context())
	}
	writes := n.inDoubt.takeAll()
	if len(writes) != 1 {
		t.Fatalf("%d writes are tracked; want 1", len(writes))
	}
	fields.WantAllSet(t, writes[0])
	settled := writes[0].outcomeBody(auditsearch.EventSettled, &storepb.Result{Code: storepb.Code_OK})
	if got := bytes.Count(settled, []byte(`"outcome":`)); got != 1 {
		t.Errorf("the record %s has %d outcomes; want 1", settled, got)
	}
}
