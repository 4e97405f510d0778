package console

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

const (
	defaultSince = "1h"
	beforeAnyLog = "2000-01-01"
)

var auditLimits = kms.AuditLimits{Rows: 100, Requests: 32, Time: 10 * time.Second}

// auditPage is the body of the audit search.
type auditPage struct {
	Since    string // as typed
	Now      string // the time from which the ages in Since and Until count
	Rows     result[kms.AuditRows]
	Warnings []string
}

func loadAudit(ctx context.Context, f *frame) auditPage {
	page := auditPage{Since: cmp.Or(f.Param("since"), defaultSince)}
	page.Now = cmp.Or(f.Param("now"), time.Now().UTC().Format(auditlog.TimeLayout)) // Older pages keep the period.
	query, errQuery := page.query(ctx, f)
	before, errBefore := parseBound("Until", f.Param("before"), time.Now())
	if err := cmp.Or(errQuery, errBefore); err != nil {
		page.Rows.Failure = newFailure(err)
		return page
	}
	// The console's own reads and another region's periodic calls would fill the page, unless the search asks for them.
	showRoutine := f.Param("own")+f.Param("user")+f.Param("action")+f.Param("subject")+f.Param("request") != ""
	omit := func(r *kms.AuditRecord) bool {
		if f.Param("outcome") == auditsearch.OutcomeRejected { // The API reports a passed dry run as an error.
			return r.Outcome == protocol.CodeDryRunOperationError && f.Param("own") == ""
		}
		return !showRoutine && (isOwnCall(f, r) && isSuccessfulRead(r) || isSuccessfulSync(r))
	}
	page.Rows = newResult(f.session.SearchAudit(query, f.session.Warn).ReadOlder(ctx, before, auditLimits, omit))
	page.Warnings = slices.Collect(strings.Lines(f.warnings.String()))
	return page
}

// query converts the search form to a query.
func (page auditPage) query(ctx context.Context, f *frame) (q kms.AuditQuery, _ error) {
	now, err := time.Parse(time.RFC3339, page.Now)
	if err != nil {
		return q, clierr.UsageError("the address is malformed: %w", err)
	}
	actions, err := auditsearch.ParseActions(f.Param("action"))
	if err != nil {
		return q, clierr.UsageError("Action: %w", err)
	}
	q = kms.AuditQuery{
		Who:          f.Param("user"),
		ActionName:   strings.Join(actions, ","),
		Subject:      f.Param("subject"),
		Request:      f.Param("request"),
		Outcome:      f.Param("outcome"),
		OnlyRequests: new(true),
		BestEffort:   true,
	}
	since := page.Since
	if q.Request != "" { // An id names one request, which a period could only hide.
		since = beforeAnyLog
	}
	q.Since, err = parseBound("Since", since, now)
	if err != nil {
		return q, err
	}
	until := f.Param("until")
	q.Until, err = parseBound("Until", until, now)
	if err != nil {
		return q, err
	}
	if q.Until != "" && q.Until <= q.Since {
		return q, clierr.UsageError("Until (%s) must be later than Since (%s)", until, since)
	}
	q.KeyID, err = findKey(ctx, f.session, f.Param("key"))
	return q, err
}

// shortKeyID matches the start of a key id, as the table shows it or longer.
var shortKeyID = regexp.MustCompile(`^[0-9a-f]{8}[0-9a-f-]{0,27}…?$`)

// findKey returns the key that the search form names.
func findKey(ctx context.Context, s *cli.Session, text string) (string, error) {
	if shortKeyID.MatchString(text) {
		text = strings.TrimSuffix(text, "…")
		found, err := s.SearchKeys(ctx, kms.KeyQuery{Text: text, PreferExact: true, PageNumber: 1, PageSize: 1})
		if err != nil {
			return "", err
		}
		if found.Total == 1 {
			return found.Keys[0].ID, nil
		}
	}
	return s.NativeKeyRef(ctx, withAliasPrefix(text))
}

// parseBound converts the text of a time field for the API. It returns "" for an empty field.
func parseBound(field, text string, now time.Time) (string, error) {
	if text == "" {
		return "", nil
	}
	t, ok := kms.ParseAuditTime(text, now)
	if !ok {
		return "", clierr.UsageError(
			"%s: %q is neither an age, such as 90m, 24h or 30d, nor a time in UTC, such as 2026-12-25 08:00",
			field, text)
	}
	return t.UTC().Format(auditlog.TimeLayout), nil
}

// withAliasPrefix turns a bare name into an alias, and returns an id, an alias or an ARN unchanged.
func withAliasPrefix(key string) string {
	_, isID := crypto.ParseKeyID(key)
	if key == "" || isID || kms.IsAliasRef(key) || strings.Contains(key, ":kms:") {
		return key
	}
	return "alias/" + key
}

// isOwnCall reports whether a call was made with the console's access key or, if that has a token instead, with a session
// of the same user.
func isOwnCall(f *frame, r *kms.AuditRecord) bool {
	if f.session.Target.UsesSessions() {
		return r.Subject != "" && r.CallerText() == f.Region.Caller
	}
	return r.AccessKey == f.session.Target.AccessKeyID
}

func isSuccessfulSync(r *kms.AuditRecord) bool {
	return r.Action == protocol.ActionSyncKeys && r.Outcome == auditsearch.OutcomeOK
}

func isSuccessfulRead(r *kms.AuditRecord) bool {
	isThisRead := func(a protocol.Action) bool { return a.Name == r.Action && a.Kind == protocol.KindRead }
	isBackup := r.Action == protocol.ActionSaveBackup // a read that an auditor wants to see
	return r.Outcome == auditsearch.OutcomeOK && !isBackup && slices.ContainsFunc(protocol.Actions(), isThisRead)
}

// IsCutShort reports whether the search stopped at a limit of its work before it had filled the page.
func (page auditPage) IsCutShort() bool {
	return page.Rows.Value.Before != "" && len(page.Rows.Value.Records) < auditLimits.Rows
}

// IsDenied reports whether the record's call lacked a permission or failed authentication.
func (auditPage) IsDenied(r kms.AuditRecord) bool { return isDenied(r) }

func isDenied(r kms.AuditRecord) bool {
	return kms.IsDenial(r.Outcome) || r.Outcome == auditsearch.OutcomeProbeDenied
}
