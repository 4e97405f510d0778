package audit

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/cluster"
	"meridian/cluster/audit/auditlog"
	"meridian/crypto"
	"meridian/store/storepb"
)

// commandID is a command as lines name it.
type commandID struct {
	id     string
	change string // the name of its body, such as DisableKey
}

// Begin returns when a command of a request has its line. After an error it must not be sent.
func (r *Recorder) Begin(record *Record, c *storepb.Command) error {
	if r == nil {
		return nil
	}
	body := c.ProtoReflect().Get(c.ProtoReflect().WhichOneof(commandBody)).Message()
	record.nameKeys(body)
	id, err := uuid.FromBytes(c.Id)
	if err != nil {
		return err
	}
	return r.begin(record, commandID{id.String(), string(body.Descriptor().Name())})
}

func (r *Recorder) begin(record *Record, command commandID) error {
	before := record.command
	record.command = command
	record.describe(EventBegun, r.digestKey())
	err := r.trail.Write(auditlog.Changes, record.line)
	if errors.Is(err, auditlog.ErrLate) && before.change == "" { // else the request ends as one that has begun
		r.ended(record, outcomeNotSent, time.Now())
	}
	if err != nil {
		record.command = before
	}
	return err
}

var commandBody = new(storepb.Command).ProtoReflect().Descriptor().Oneofs().ByName("body")

// nameKeys notes the keys of a command, by the names that all bodies give them.
func (r *Record) nameKeys(body protoreflect.Message) {
	var key, version []byte
	body.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch f.Name() {
		case "key_id":
			key = v.Bytes()
		case "version_id":
			version = v.Bytes()
		case "key_ids":
			for i := range v.List().Len() {
				r.NamedBytes(v.List().Get(i).Bytes())
			}
		}
		return true
	})
	r.NamedBytes(key)
	if len(key) == len(crypto.KeyID{}) && len(version) == len(crypto.VersionID{}) {
		r.Used(crypto.KeyID(key), crypto.VersionID(version))
	}
}

// NamedBytes is Named for an id as commands and results have it, if there is one.
func (r *Record) NamedBytes(key []byte) {
	if len(key) == len(crypto.KeyID{}) {
		r.Named(crypto.KeyID(key))
	}
}

// Proposes implements [cluster.Recorder].
func (r *Recorder) Proposes(c *storepb.Command) (ended func(*storepb.Result, error), err error) {
	id, _ := uuid.FromBytes(c.Id) // Begin says so
	body := c.ProtoReflect().WhichOneof(commandBody).Message()
	record := &Record{RequestID: id.String(), Action: string(body.Name()), Who: cluster.Principal}
	began := time.Now()
	if err := r.Begin(record, c); err != nil {
		return nil, err
	}
	return func(result *storepb.Result, err error) {
		if done := append(result.GetDestroyed(), result.GetExpired()...); len(done) > 0 { // the others were not due
			record.Keys = nil
			for _, key := range done {
				record.NamedBytes(key)
			}
		}
		outcome := result.GetCode().String()
		record.Unknown = errors.Is(err, cluster.ErrOutcomeUnknown)
		if err != nil {
			outcome = outcomeNotSent
		}
		r.ended(record, outcome, began)
	}, nil
}

// outcomeNotSent is that of a command which has not reached the log.
const outcomeNotSent = "NOT_SENT"

// Steps implements [cluster.Recorder].
func (r *Recorder) Steps(step, member string) (ended func(error), err error) {
	record := &Record{RequestID: uuid.NewString(), Action: step, Who: cluster.Principal}
	began := time.Now()
	record.Param("NodeId", member)
	if err := r.begin(record, commandID{change: step}); err != nil {
		return nil, err
	}
	return func(err error) {
		if err != nil { // the next leader may have the entry
			r.ended(record, OutcomeUnknown, began)
		} else {
			r.ended(record, OutcomeOK, began)
		}
	}, nil
}

// Happened implements [cluster.EventRecorder].
func (r *Recorder) Happened(e cluster.Event) error {
	record := &Record{RequestID: uuid.NewString(), Action: e.Action, Who: cluster.Principal, Lasting: true}
	for _, name := range slices.Sorted(maps.Keys(e.Params)) {
		record.Param(name, e.Params[name])
	}
	r.Describe(record)
	if err := r.Conclude(record, OutcomeOK, 0); err != nil {
		return err
	}
	_, _, err := r.trail.Sync(auditlog.Changes)
	return err
}

// OwnActions returns the actions of the lines that the region writes about itself.
func OwnActions() []string {
	names := cluster.RecordedActions()
	for i := range commandBody.Fields().Len() {
		names = append(names, string(commandBody.Fields().Get(i).Message().Name()))
	}
	return names
}

// OwnOutcomes returns the outcomes that are not error codes of the API.
func OwnOutcomes() []string {
	return append(slices.Collect(maps.Keys(storepb.Code_value)), OutcomeUnknown, OutcomeRefused, outcomeNotSent)
}

func (r *Recorder) ended(record *Record, outcome string, began time.Time) {
	r.Describe(record)
	r.complain(r.Conclude(record, outcome, time.Since(began)))
}
