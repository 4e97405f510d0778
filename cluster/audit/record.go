package audit

import (
	"bytes"
	"hash"
	"slices"
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/crypto"
)

// Events of requests, and of what the region does itself.
const (
	EventRequest  = "request"  // one that has sent no command
	EventBegun    = "begun"    // a command, before it goes to the leader
	EventEnded    = "ended"    // a request that has sent some
	EventSettled  = "settled"  // one that has ended as unknown, when the region knows more
	EventRefusals = "refusals" // counts the requests that sampling has left without a line
)

// Outcomes that are no codes of errors.
const (
	OutcomeOK      = "OK"
	OutcomeUnknown = "unknown"
)

const (
	// MaxReasonBytes is how much of a reason a line has.
	MaxReasonBytes = 1024
	// MaxNameBytes is how much of a name in an encryption context a line has.
	MaxNameBytes = 128
	// A request that did nothing gets a shorter line, because any user can send one.
	minorReasonBytes  = 256
	minorContextNames = 16
	// keptLineBytes is the most room that a record keeps for the next request.
	keptLineBytes = 4 << 10
)

// Record is what one request has named and used. Its texts may point into the request.
type Record struct {
	RequestID, Action string
	Who, AccessKeyID  string // Who is empty before authentication, and the other only claimed
	From, Reason      string
	Alias             string
	Made              string // the id of an access key
	Keys              []Use
	Batch             bool // its keys have rows
	Unknown           bool // whether its write was done
	Lasting           bool // it counts as a change if it succeeds, although it has no command
	Minor             bool // it failed, or needs no permission. A user's minor requests are sampled

	Context, SourceContext crypto.Context

	params  auditlog.Members
	grant   auditlog.Members // more parameters, of the last command that granted anything
	command commandID        // the last that has begun
	line    auditlog.Members
	mac     hash.Hash // of digests
	digest  [32]byte
}

// Use is a key that a request has named, and the version if it came so far.
type Use struct {
	Key           crypto.KeyID
	Version       crypto.VersionID
	Rows, Refused int // of a batch
}

// Reset makes it ready for the next request.
func (r *Record) Reset() {
	if cap(r.line) > keptLineBytes || cap(r.Keys) > 4 {
		r.line = nil
		r.Keys = nil
	}
	*r = Record{Keys: r.Keys[:0], params: r.params[:0], line: r.line[:0], mac: r.mac}
}

// Named notes a key.
func (r *Record) Named(key crypto.KeyID) {
	if !slices.ContainsFunc(r.Keys, func(u Use) bool { return u.Key == key }) {
		r.Keys = append(r.Keys, Use{Key: key})
	}
}

// Used notes a version of a key.
func (r *Record) Used(key crypto.KeyID, version crypto.VersionID) {
	for i, u := range r.Keys {
		if u.Key == key && (u.Version.IsZero() || u.Version == version) {
			r.Keys[i].Version = version
			return
		}
	}
	r.Keys = append(r.Keys, Use{Key: key, Version: version})
}

// Param notes a parameter that is no secret, and none of a user's data.
// The first value of a name counts.
func (r *Record) Param(name, value string) {
	if len(r.params) == 0 || !bytes.Contains(r.params, auditlog.Members{}.Name(name)) {
		r.params = r.params.Text(name, value)
	}
}

// Grant notes the parameters that say what a command grants, in place of those of an earlier command of the request.
func (r *Record) Grant(params auditlog.Members) { r.grant = params }

// describe writes all but the outcome.
func (r *Record) describe(event string, digests *digestKey) {
	m := r.line.Event(event).Text("request", r.RequestID).Text("action", r.Action).Text("who", r.Who).
		Text("access_key", r.AccessKeyID).Text("from", r.From)
	if len(r.Keys) == 1 && !r.Batch {
		m = r.Keys[0].appendTo(m)
	} else if len(r.Keys) > 0 {
		m = append(m.Name("keys"), '[')
		for _, u := range r.Keys {
			m = append(u.appendTo(append(m.Next(), '{')), '}')
		}
		m = append(m, ']')
	}
	m = r.appendContext(m.Text("alias", r.Alias).Text("made", r.Made), "source_context", r.SourceContext, digests)
	m = r.appendContext(m, "context", r.Context, digests)
	if len(r.params)+len(r.grant) > 0 {
		m = append(append(m.Name("params"), '{'), r.params...)
		if len(r.grant) > 0 {
			m = append(m.Next(), r.grant...)
		}
		m = append(m, '}')
	}
	reasonBytes := MaxReasonBytes
	if r.isSampled() {
		reasonBytes = minorReasonBytes
	}
	m = m.Text("reason", Shorten(r.Reason, reasonBytes))
	if r.Begun() {
		m = m.Text("command", r.command.id).Text("change", r.command.change)
	}
	r.line = m
}

func (u *Use) appendTo(m auditlog.Members) auditlog.Members {
	m = append(u.Key.AppendTo(append(m.Name("key"), '"')), '"')
	if !u.Version.IsZero() {
		m = append(u.Version.AppendTo(append(m.Name("version"), '"')), '"')
	}
	if u.Rows+u.Refused > 0 {
		m = m.Number("rows", uint64(u.Rows))
	}
	if u.Refused > 0 {
		m = m.Number("refused", uint64(u.Refused))
	}
	return m
}

func (r *Record) appendContext(m auditlog.Members, name string, context crypto.Context, digests *digestKey) auditlog.Members {
	if context.Empty() {
		return m
	}
	if r.mac == nil && digests != nil {
		r.mac = digests.newMAC()
	}
	m = append(m.Name(name), '{')
	names := 0
	for name, pair := range context.Encoded() {
		names++
		if names > minorContextNames && r.isSampled() {
			m = append(auditlog.Quote(m.Next(), ellipsis), `:""`...)
			break
		}
		m = append(auditlog.Quote(m.Next(), Shorten(name, MaxNameBytes)), `:"`...)
		if r.mac != nil {
			m = appendDigest(m, r.mac, &r.digest, pair)
		}
		m = append(m, '"')
	}
	return append(m, '}')
}

// Begun reports whether a command may have been sent for the request.
func (r *Record) Begun() bool { return r.command.change != "" }

func (r *Record) conclude(outcome string, took time.Duration) auditlog.Members {
	if r.Unknown {
		outcome = OutcomeUnknown
	}
	r.line = r.line.Text("outcome", outcome).Number("micros", uint64(max(took.Microseconds(), 0)))
	return r.line
}

func (r *Record) isSampled() bool { return r.Minor && !r.Begun() }

const ellipsis = "…"

// Shorten cuts a text after limit bytes, and marks the cut.
func Shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + ellipsis
}
