package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cmd/meridian/internal/auditclient"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/ramclient"
	"meridian/crypto"
)

const defaultSince = "1h"

var auditLimits = auditclient.Limits{Rows: 100, Requests: 4}

// auditPage is the body of the audit search.
type auditPage struct {
	Since    string // as typed
	Rows     result[auditclient.Rows]
	Warnings []string
}

func loadAudit(ctx context.Context, f *frame) auditPage {
	page := auditPage{Since: cmp.Or(f.Param("since"), defaultSince)}
	params, err := searchParams(ctx, f, page.Since)
	if err != nil {
		page.Rows.Failure = newFailure(err)
		return page
	}
	// The console's own reads would fill the page, unless the search asks for them.
	showOwnReads := f.Param("own") != "" || f.Param("user") != "" || f.Param("action") != ""
	omit := func(r *auditclient.Record) bool {
		return !showOwnReads && r.AccessKey == f.session.Target.AccessKeyID && isSuccessfulRead(r)
	}
	page.Rows = newResult(auditclient.NewPager(f.session, params).ReadRows(ctx, auditLimits, omit))
	page.Warnings = slices.Collect(strings.Lines(f.warnings.String()))
	return page
}

// searchParams converts the search form to parameters of SearchAuditTrail.
func searchParams(ctx context.Context, f *frame, since string) (map[string]string, error) {
	actions, err := auditsearch.ParseActions(f.Param("action"))
	if err != nil {
		return nil, clierr.UsageError("Action: %w", err)
	}
	params := map[string]string{
		"Who":          f.Param("user"),
		"ActionName":   strings.Join(actions, ","),
		"Outcome":      f.Param("outcome"),
		"Cursor":       f.Param("cursor"),
		"OnlyRequests": "true",
		"BestEffort":   "true",
	}
	params["Since"], err = parseBound("Since", since)
	if err != nil {
		return nil, err
	}
	params["Until"], err = parseBound("Until", f.Param("until"))
	if err != nil {
		return nil, err
	}
	if params["Until"] != "" && params["Until"] <= params["Since"] && params["Cursor"] == "" {
		return nil, clierr.UsageError("Until (%s) must be later than Since (%s)", f.Param("until"), since)
	}
	params["KeyId"], err = f.session.NativeKeyRef(ctx, withAliasPrefix(f.Param("key")))
	maps.DeleteFunc(params, func(_, value string) bool { return value == "" })
	return params, err
}

// parseBound converts the text of a time field for the API. It returns "" for an empty field.
func parseBound(field, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	t, ok := auditclient.ParseTime(text, time.Now())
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
	if key == "" || isID || cli.IsAliasRef(key) || strings.Contains(key, ":kms:") {
		return key
	}
	return "alias/" + key
}

func isSuccessfulRead(r *auditclient.Record) bool {
	isThisRead := func(a protocol.Action) bool { return a.Name == r.Action && a.Kind == protocol.KindRead }
	isBackup := r.Action == protocol.ActionSaveBackup // a read that an auditor wants to see
	return r.Outcome == auditsearch.OutcomeOK && !isBackup && slices.ContainsFunc(protocol.Actions(), isThisRead)
}

// IsDenied reports whether the record's call lacked a permission or failed authentication.
func (auditPage) IsDenied(r auditclient.Record) bool { return isDenied(r) }

func isDenied(r auditclient.Record) bool { return ramclient.IsDenial(r.Outcome) }
