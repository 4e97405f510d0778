package kms

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// AuditRecord is one line of the audit log. The fields are those of a request record; they serve the table and the JSON
// schema. JSON output is the original line, with all fields that it has.
type AuditRecord struct {
	Line          string            `json:"line"`
	Time          string            `json:"time"`
	Region        string            `json:"region,omitempty"` // not in the log; added by a search of two regions
	Node          string            `json:"node"`
	Event         string            `json:"event"`
	Request       string            `json:"request,omitempty"`
	Action        string            `json:"action,omitempty"`
	Who           string            `json:"who,omitempty"`
	AccessKey     string            `json:"access_key,omitempty"`
	Issuer        string            `json:"issuer,omitempty"` // with Subject and Session, the workload that has called
	Subject       string            `json:"subject,omitempty"`
	Session       string            `json:"session,omitempty"`
	From          string            `json:"from,omitempty"`
	Key           string            `json:"key,omitempty"`
	Version       string            `json:"version,omitempty"`
	Keys          []batchKeyUse     `json:"keys,omitempty"`
	Alias         string            `json:"alias,omitempty"`
	Made          string            `json:"made,omitempty"`
	SourceContext map[string]string `json:"source_context,omitempty"`
	Context       map[string]string `json:"context,omitempty"`
	Params        map[string]string `json:"params,omitempty"`
	Reason        string            `json:"reason,omitempty"`
	Parameter     string            `json:"parameter,omitempty"` // the parameter that was rejected
	Problem       string            `json:"problem,omitempty"`   // why it was rejected
	Command       string            `json:"command,omitempty"`
	Change        string            `json:"change,omitempty"`
	Items         uint64            `json:"items,omitempty"` // how many items of a batch action the record stands for
	ItemGroups    []auditItemGroup  `json:"item_groups,omitempty"`
	Outcome       string            `json:"outcome,omitempty"`
	Micros        uint64            `json:"micros,omitempty"`

	raw string // the line as the server sent it
}

// auditItemGroup stands for the items of a record that have the same encryption contexts.
type auditItemGroup struct {
	Items         uint64            `json:"items"`
	SourceContext map[string]string `json:"source_context,omitempty"`
	Context       map[string]string `json:"context,omitempty"`
}

// batchKeyUse counts the rows that a batch request processed with one key version.
type batchKeyUse struct {
	Key          string `json:"key"`
	Version      string `json:"version,omitempty"`
	Rows         uint64 `json:"rows,omitempty"`
	RejectedRows uint64 `json:"refused,omitempty"`
}

// MarshalJSON returns the record exactly as the server sent it.
func (l AuditRecord) MarshalJSON() ([]byte, error) { return []byte(l.raw), nil }

// ParseAuditRecord decodes a line for display. It checks only that the line is JSON of the right form.
func ParseAuditRecord(text string) (AuditRecord, error) {
	l := AuditRecord{raw: text}
	if err := json.Unmarshal([]byte(text), &l); err != nil {
		return l, fmt.Errorf("cannot parse the response: %w", err)
	}
	return l, nil
}

// Row returns the record's table cells: time, caller, source, action, key, outcome, request id and details. An event of
// the log itself shows its node as the caller and its name as the action.
func (l *AuditRecord) Row() []string {
	when := strings.Replace(l.Time[:min(len(l.Time), len(time.DateTime))], "T", " ", 1)
	if l.Request == "" { // an event of the log itself, such as a checkpoint
		return []string{when, l.Node, "-", "(" + l.Event + ")", "-", "-", "-", l.Line}
	}
	return []string{
		when,
		l.CallerText(),
		l.SourceText(),
		cmp.Or(l.Action, "-"),
		l.KeyText(),
		cmp.Or(l.Outcome, l.Event),
		l.Request,
		l.DetailsText(),
	}
}

// SourceText returns the caller's address without the port, or the node for an action of the region itself.
func (l *AuditRecord) SourceText() string {
	host, _, _ := net.SplitHostPort(l.From)
	return cmp.Or(host, l.Node)
}

// CallerText returns the caller's name in the form that --user accepts. For an unauthenticated request it returns the
// access key id that the request claimed, with a question mark.
func (l *AuditRecord) CallerText() string {
	if l.Who == "" {
		return "(" + cmp.Or(l.AccessKey, "unknown") + "?)"
	}
	return CallerName(l.Who)
}

// keyIDs returns the distinct keys of a migration's batch, or else the request's key, if it has one.
func (l *AuditRecord) keyIDs() (ids []string) {
	for _, use := range l.Keys {
		ids = append(ids, use.Key)
	}
	if len(ids) == 0 && l.Key != "" {
		return []string{l.Key}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// OnlyKey returns the id of the request's key, or "" if it used none or several.
func (l *AuditRecord) OnlyKey() string {
	if ids := l.keyIDs(); len(ids) == 1 {
		return ids[0]
	}
	return ""
}

// KeyText returns the alias or id of the request's key, or the number of keys if it used several.
func (l *AuditRecord) KeyText() string {
	if count := len(l.keyIDs()); count > 1 {
		return cliout.FormatCount(uint64(count), "key", "keys")
	}
	return cmp.Or(l.Alias, l.OnlyKey(), "-")
}

// DetailsText returns the DETAILS column: the workload, item and row counts, parameters, the created resource, the names
// in the encryption context, the rejected parameter, the node of an HTTP 503, the problem, and the reason.
func (l *AuditRecord) DetailsText() string {
	var parts []string
	if l.Subject != "" {
		parts = append(parts, "issuer="+l.Issuer, "subject="+l.Subject, "session="+l.Session)
	}
	if l.Items > 0 {
		parts = append(parts, fmt.Sprintf("items=%d", l.Items))
	}
	if len(l.ItemGroups) > 0 {
		parts = append(parts, fmt.Sprintf("groups=%d", len(l.ItemGroups)))
	}
	var rows, rejected uint64
	for _, use := range l.Keys {
		rows += use.Rows
		rejected += use.RejectedRows
	}
	if rows+rejected > 0 {
		parts = append(parts, fmt.Sprintf("rows=%d refused=%d", rows, rejected))
	}
	for _, name := range slices.Sorted(maps.Keys(l.Params)) {
		parts = append(parts, name+"="+l.Params[name])
	}
	if l.Made != "" {
		parts = append(parts, "made="+l.Made)
	}
	if names := l.contextNames(); len(names) > 0 {
		parts = append(parts, "context="+strings.Join(names, ","))
	}
	if l.Parameter != "" {
		parts = append(parts, "parameter="+l.Parameter)
	}
	if l.Outcome == protocol.CodeServiceUnavailableTemporary {
		parts = append(parts, "node="+l.Node)
	}
	if l.Problem != "" {
		parts = append(parts, `problem="`+l.Problem+`"`)
	}
	if l.Reason != "" {
		parts = append(parts, `reason="`+l.Reason+`"`)
	}
	return strings.Join(parts, " ")
}

// contextNames returns the sorted, distinct names in the encryption contexts of the record and of its groups of items.
func (l *AuditRecord) contextNames() []string {
	names := slices.Collect(maps.Keys(l.Context))
	for _, group := range l.ItemGroups {
		names = slices.AppendSeq(names, maps.Keys(group.Context))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// HasRejectedRows reports whether the record is of a migration's batch in which some rows were rejected.
func (l *AuditRecord) HasRejectedRows() bool {
	return slices.ContainsFunc(l.Keys, func(use batchKeyUse) bool { return use.RejectedRows > 0 })
}

// Text returns the record as it is in the log.
func (l *AuditRecord) Text() string { return l.raw }
