package kms

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
)

// AuditLimits bounds the work of [AuditSearch.ReadRows].
type AuditLimits struct {
	Rows     int
	Requests int
}

// AuditRows is a part of a search, in which the records of one write are merged into one row.
type AuditRows struct {
	Records     []AuditRecord
	Next        string   // the cursor after the last record; empty if the search is complete
	Omitted     int      // how many records the caller's filter left out
	Unreachable []string // nodes whose records are missing
	Notes       []string // other reasons why a request may be missing

	pendingWrites map[string]int // request id of a begun write -> its index in Records
}

// ReadRows fetches pages until the search ends or a limit is reached. It leaves out the records for which omit returns
// true. To continue, start a new search with the result's Next as its Cursor.
func (search *AuditSearch) ReadRows(ctx context.Context, limits AuditLimits, omit func(*AuditRecord) bool) (AuditRows, error) {
	rows := AuditRows{pendingWrites: map[string]int{}}
	requests := 0
	for page, err := range search.Pages(ctx) {
		if err != nil {
			return AuditRows{}, err
		}
		rows.addNotes(page)
		if err := rows.addPage(page, limits.Rows, omit); err != nil {
			return AuditRows{}, fmt.Errorf("cannot parse the response: %w", err)
		}
		requests++
		if rows.Next == "" || len(rows.Records) == limits.Rows || requests == limits.Requests {
			break
		}
	}
	return rows, nil
}

// addPage adds a page's records up to the limit, and sets Next. The API has no limit on the number of records in a
// page, so a cursor inside the page is derived from the records that were taken.
func (rows *AuditRows) addPage(page *AuditPage, limit int, omit func(*AuditRecord) bool) error {
	cursor, err := auditsearch.ParseCursor(page.Cursor)
	if err != nil {
		return err
	}
	for _, text := range page.Lines.Line {
		position, err := auditlog.ParseRecord([]byte(text + "\n"))
		if err != nil {
			return err
		}
		record, err := ParseAuditRecord(text)
		if err != nil {
			return err
		}
		row, isPending := rows.pendingWrites[record.Request]
		switch {
		case omit(&record):
			rows.Omitted++
		case isPending:
			record.Time = rows.Records[row].Time
			rows.Records[row] = record
		case len(rows.Records) == limit:
			rows.Next = cursor.String()
			return nil
		default:
			if record.Event == auditsearch.EventBegun {
				rows.pendingWrites[record.Request] = len(rows.Records)
			}
			rows.Records = append(rows.Records, record)
		}
		cursor.Positions[position.Stream] = position.Number
	}
	rows.Next = ""
	if page.More {
		rows.Next = page.NextCursor
	}
	return nil
}

// addNotes keeps the page's reasons why a request may be missing.
func (rows *AuditRows) addNotes(page *AuditPage) {
	rows.Unreachable = page.SilentNodes.NodeId // a node that was unreachable earlier has caught up since
	isFirst := rows.Next == ""
	var notes []string
	for _, gap := range page.Gaps.Gap {
		notes = append(notes, gap.String())
	}
	if callers := page.SampledCallers.Who; len(callers) > 0 {
		notes = append(notes, "Some rejected requests of "+strings.Join(callers, ", ")+" were only counted.")
	}
	if isFirst {
		notes = append(notes, page.Caveats(len(page.Lines.Line) == 0)...)
	}
	for _, note := range notes {
		if !slices.Contains(rows.Notes, note) {
			rows.Notes = append(rows.Notes, note)
		}
	}
}
