package console

import (
	"context"
	"slices"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// requestWindow is how far before and after the time in its link the records of a request are looked for.
const requestWindow = time.Minute

// requestPage is the body of the page of one request.
type requestPage struct {
	ID          string
	Rows        result[kms.AuditRows]
	Explanation *result[explanation] // nil if nothing shows that the request was denied
}

// explanation says why a request was denied.
type explanation struct {
	Fields    [][]string // label and value
	Statement string
}

func loadRequest(ctx context.Context, f *frame) requestPage {
	page := requestPage{ID: f.Param("id")}
	at, err := time.Parse(time.RFC3339, f.Param("time"))
	if err != nil || page.ID == "" {
		f.fail(clierr.UsageError("the address needs the id and the time of a request"))
		return page
	}
	search := f.session.SearchAudit(kms.AuditQuery{
		Request:    page.ID,
		Since:      at.Add(-requestWindow).UTC().Format(auditlog.TimeLayout),
		Until:      at.Add(requestWindow).UTC().Format(auditlog.TimeLayout),
		BestEffort: true,
	}, f.session.Warn)
	page.Rows = newResult(search.ReadNewest(ctx, auditLimits, func(*kms.AuditRecord) bool { return false }))
	records := page.Rows.Value.Records
	slices.Reverse(records)
	mayBeDenied := len(records) == 0 || records[0].HasRejectedRows() // A row is also rejected for a bad ciphertext.
	if !mayBeDenied && !slices.ContainsFunc(records, isDenied) {
		return page
	}
	found, err := explain(ctx, f, page.ID)
	if !mayBeDenied || clierr.ExitCode(err) != clierr.ExitNotFound {
		page.Explanation = new(newResult(found, err))
	}
	return page
}

func explain(ctx context.Context, f *frame, id string) (explanation, error) {
	e, err := f.session.ExplainRefusal(ctx, id)
	if err != nil {
		return explanation{}, err
	}
	shown := explanation{Fields: slices.Collect(slices.Chunk(e.Fields(), 2))}
	if e.Permission != nil {
		shown.Statement = e.Permission.Statement
	}
	return shown, nil
}
