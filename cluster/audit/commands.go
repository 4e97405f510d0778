package audit

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"uuid"

	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// commandID identifies a Raft command in audit records.
type commandID struct {
	id     string // the command's UUID; empty for a membership change
	change string // type name of the command's body, such as DisableKey
}

// BeginCommand adds the command's keys to record, and writes the "begun" record for a command that a request is about
// to propose. If it returns an error, the command must not be proposed: no change may happen without a record. c must
// have a body and a UUID as its id.
func (r *Recorder) BeginCommand(record *PendingRecord, c *storepb.Command) error {
	if r == nil {
		return nil
	}
	body := c.ProtoReflect().Get(c.ProtoReflect().WhichOneof(auditsearch.CommandBody)).Message()
	record.addCommandKeys(body)
	id, err := uuidOf(c)
	if err != nil {
		return err
	}
	return r.writeBegun(record, commandID{id.String(), string(body.Descriptor().Name())})
}

// uuidOf returns a command's id.
func uuidOf(c *storepb.Command) (id uuid.UUID, err error) {
	if len(c.Id) != len(id) {
		return id, fmt.Errorf("the command's id has %d bytes, so it is not a UUID", len(c.Id))
	}
	return uuid.UUID(c.Id), nil
}

// writeBegun writes a "begun" record and makes command the request's current command. After an error, the previous
// command stays current. If the request's first "begun" record could only be queued, writeBegun also queues an "ended"
// record with OutcomeNotSent.
func (r *Recorder) writeBegun(record *PendingRecord, command commandID) error {
	previous := record.command
	record.command = command
	record.encode(auditsearch.EventBegun, r.digestKey())
	err := r.log.Write(auditlog.Changes, record.body)
	// A queued "begun" record will be written later, and needs a matching "ended" record. If the request has an earlier
	// command, it gets an "ended" record anyway.
	if errors.Is(err, auditlog.ErrQueued) && previous.change == "" {
		r.finishInternal(record, auditsearch.OutcomeNotSent, time.Now())
	}
	if err != nil {
		record.command = previous
	}
	return err
}

// addCommandKeys adds the keys and the version that a command refers to. It relies on all command bodies using the same
// field names.
func (r *PendingRecord) addCommandKeys(body protoreflect.Message) {
	var key, version []byte
	body.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch f.Name() {
		case "key_id":
			key = v.Bytes()
		case "version_id":
			version = v.Bytes()
		case "key_ids":
			for i := range v.List().Len() {
				r.AddKeyBytes(v.List().Get(i).Bytes())
			}
		}
		return true
	})
	r.AddKeyBytes(key)
	if len(key) == len(crypto.KeyID{}) && len(version) == len(crypto.VersionID{}) {
		r.AddKeyVersion(crypto.KeyID(key), crypto.VersionID(version))
	}
}

// AddKeyBytes is like AddKey for an id in the byte form that commands and results use. It ignores an id of the wrong
// length, such as an unset field.
func (r *PendingRecord) AddKeyBytes(key []byte) {
	if len(key) == len(crypto.KeyID{}) {
		r.AddKey(crypto.KeyID(key))
	}
}

// Proposes implements [node.Recorder]. It writes the "begun" record for a command that the region proposes by
// itself, and returns a function that writes the "ended" record.
func (r *Recorder) Proposes(c *storepb.Command) (ended func(*storepb.Result, error), err error) {
	id, err := uuidOf(c)
	if err != nil {
		return nil, err
	}
	body := c.ProtoReflect().WhichOneof(auditsearch.CommandBody).Message()
	record := &PendingRecord{RequestID: id.String(), Action: string(body.Name()), Who: node.Principal}
	if keyring := c.GetSetKeyring(); keyring != nil {
		record.AddParam("Generation", strconv.FormatUint(keyring.Keyring.GetGeneration(), 10))
		record.AddParam("Change", keyring.Change)
	}
	if issuer := c.GetSetIssuer().GetIssuer(); issuer != nil {
		record.AddParam("Issuer", issuer.Name)
		record.AddParam("KeyIds", Truncate(strings.Join(issuer.KeySet.KeyIDs(), ","), MaxReasonBytes))
	}
	if partner := c.GetRecordPartner(); partner != nil {
		record.AddParam("Endpoints", strings.Join(partner.Facts.GetEndpoints(), ","))
	}
	if handover := c.GetChangeHandover(); handover != nil {
		record.AddParam("Step", strings.ToLower(handover.Step.String()))
		record.AddParam("HandoverId", strconv.FormatInt(handover.Id, 10))
		record.AddParam("To", handover.To)
	}
	start := time.Now()
	if err := r.BeginCommand(record, c); err != nil {
		return nil, err
	}
	return func(result *storepb.Result, err error) {
		// List only the keys that the command did destroy or expire. The others were not due.
		if done := append(result.GetDestroyed(), result.GetExpired()...); len(done) > 0 {
			record.Keys = nil
			for _, key := range done {
				record.AddKeyBytes(key)
			}
		}
		outcome := result.GetCode().String()
		record.OutcomeUnknown = errors.Is(err, node.ErrOutcomeUnknown)
		if err != nil {
			outcome = auditsearch.OutcomeNotSent
		}
		r.finishInternal(record, outcome, start)
	}, nil
}

// Steps implements [node.Recorder]. It writes the "begun" record for one step of a membership change, and returns a
// function that writes the "ended" record. That function records any error as OutcomeUnknown.
func (r *Recorder) Steps(step, member string) (ended func(error), err error) {
	record := &PendingRecord{RequestID: uuid.New().String(), Action: step, Who: node.Principal}
	start := time.Now()
	record.AddParam("NodeId", member)
	if err := r.writeBegun(record, commandID{change: step}); err != nil {
		return nil, err
	}
	return func(err error) {
		if err != nil { // the next leader may still commit the entry
			r.finishInternal(record, auditsearch.OutcomeUnknown, start)
		} else {
			r.finishInternal(record, auditsearch.OutcomeOK, start)
		}
	}, nil
}

// Happened implements [node.EventRecorder]. It records an event that has no command as a change, and syncs the
// record.
func (r *Recorder) Happened(e node.Event) error {
	record := &PendingRecord{RequestID: uuid.New().String(), Action: e.Action, Who: node.Principal, IsChange: true}
	for _, name := range slices.Sorted(maps.Keys(e.Params)) {
		record.AddParam(name, e.Params[name])
	}
	r.Encode(record)
	if err := r.Finish(record, auditsearch.OutcomeOK, 0); err != nil {
		return err
	}
	_, _, err := r.log.Sync(auditlog.Changes)
	return err
}

// finishInternal encodes and writes the final record of an action, and logs an error instead of returning it.
func (r *Recorder) finishInternal(record *PendingRecord, outcome string, start time.Time) {
	r.Encode(record)
	r.logError(r.Finish(record, outcome, time.Since(start)))
}

// RecordOrder records that a linked region has changed the state of keys here, under the name of the action that was
// called in that region. who is the principal of the link.
func (r *Recorder) RecordOrder(action, who, peer string, keys []KeyUse) error {
	record := &PendingRecord{RequestID: uuid.New().String(), Action: action, Who: who, IsChange: true, Keys: keys}
	record.AddParam("From", peer)
	record.AddParam("Scope", "all")
	r.Encode(record)
	return r.Finish(record, auditsearch.OutcomeOK, 0)
}

// RecordTransfer records that the region is about to send the material of key versions to another region. If it returns
// an error, the material must not be sent.
func (r *Recorder) RecordTransfer(peer string, versions []KeyUse) error {
	record := &PendingRecord{
		RequestID: uuid.New().String(), Action: protocol.EventSendKeyMaterial, Who: node.Principal,
		IsChange: true, Keys: versions,
	}
	record.AddParam("To", peer)
	r.Encode(record)
	return r.Finish(record, auditsearch.OutcomeOK, 0)
}
