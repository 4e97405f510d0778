package kms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/audit/auditlog"
)

// The widths of the time windows in which ReadNewest reads.
const (
	firstWindow     = time.Minute
	narrowestWindow = time.Millisecond // is read in several pages if necessary
	windowGrowth    = 4
	windowShrinkage = 8
)

// laterPages limits the pages of changes that ReadOlder reads to find the ends of writes. Most writes end at once.
const laterPages = 3

// AuditLimits bounds the work of [AuditSearch.ReadNewest].
type AuditLimits struct {
	Rows     int
	Requests int
	Time     time.Duration // after which no request is started, provided that a part of the period has been read
}

var errTooDense = errors.New("the newest records are too many to read: narrow the search, or use meridian audit search")

// ReadNewest returns the newest matches in the search's period, which must have a Since. It leaves out the records for
// which omit returns true. A limit may stop it with few rows or none, but the rows are always complete from the
// result's Before on. In a pair it searches both regions, each within the limits.
func (search *AuditSearch) ReadNewest(
	ctx context.Context, limits AuditLimits, omit func(*AuditRecord) bool,
) (AuditRows, error) {
	return search.ReadOlder(ctx, "", limits, omit)
}

// ReadOlder is like ReadNewest, but continues the search from the Before of an earlier result, if before is set. It
// leaves out the writes that already have a row in an earlier result.
func (search *AuditSearch) ReadOlder(
	ctx context.Context, before string, limits AuditLimits, omit func(*AuditRecord) bool,
) (AuditRows, error) {
	rows, err := search.readNewestInRegion(ctx, before, limits, omit)
	if err != nil {
		return rows, err
	}
	searched := []*Client{search.c}
	missing := search.c.AskPartner(ctx, func(partner *Client) error {
		there, err := search.InPartner(ctx, partner)
		if err != nil {
			return err
		}
		other, err := there.readNewestInRegion(ctx, before, limits, omit)
		if err == nil {
			rows.addRegion(other, search.c.PartnerIDs(ctx)[0])
			searched = append(searched, partner)
		}
		return err
	})
	missing = search.c.UnsearchedRegions(ctx, missing, searched...)
	if len(missing) > 0 {
		rows.Notes = append(rows.Notes, UnsearchedText(missing))
	}
	return rows, nil
}

// readNewestInRegion is ReadOlder for one region.
//
// The API reads only forwards. If the period does not fit into one page, the search therefore goes backwards through it
// in time windows. It narrows a window that does not fit into a page, and widens the next after one that does.
func (search *AuditSearch) readNewestInRegion(
	ctx context.Context, before string, limits AuditLimits, omit func(*AuditRecord) bool,
) (AuditRows, error) {
	older := *search
	older.query.Until = cmp.Or(before, search.query.Until)
	r := newestReader{search: &older, limits: limits, omit: omit, started: time.Now()}
	r.rows.endedWrites = map[string]bool{}
	whole, err := r.read(ctx, older.query, 1)
	if err == nil && before != "" {
		err = r.noteLaterWrites(ctx, search.query.Until)
	}
	if err != nil {
		return AuditRows{}, err
	}
	if whole.isComplete() {
		r.accept(whole, search.query.Since)
	} else if err := r.readBackwards(ctx); err != nil {
		return AuditRows{}, err
	}
	r.rows.Notes = appendNew(r.rows.Notes, whole.pages[0].Caveats(len(r.rows.Records)+r.rows.Omitted == 0)...)
	return r.rows, nil
}

// newestReader is the state of one call of ReadNewest.
type newestReader struct {
	search   *AuditSearch
	limits   AuditLimits
	omit     func(*AuditRecord) bool
	started  time.Time
	requests int
	rows     AuditRows
}

// auditWindow holds the first pages of a query. It has at least one.
type auditWindow struct {
	pages   []*AuditPage
	records []AuditRecord
}

func (w auditWindow) isComplete() bool { return !w.pages[len(w.pages)-1].More }

// newestTime returns the time of the window's newest record, or the zero time if it has none.
func (w auditWindow) newestTime() (time.Time, error) {
	newest := formatAuditTime(time.Time{})
	for _, record := range w.records {
		newest = max(newest, record.Time)
	}
	return time.Parse(auditlog.TimeLayout, newest)
}

// read fetches the first page of a query, and further ones up to maxPages and the limit of requests.
func (r *newestReader) read(ctx context.Context, q AuditQuery, maxPages int) (w auditWindow, _ error) {
	warn := r.search.warn
	if r.requests > 0 {
		warn = func(string, ...any) {} // Each query would repeat the warnings of the first.
	}
	for page, err := range r.search.c.SearchAudit(q, warn).Pages(ctx) {
		if err != nil {
			return w, err
		}
		r.requests++
		w.pages = append(w.pages, page)
		for _, text := range page.Lines.Line {
			record, err := ParseAuditRecord(text)
			if err != nil {
				return w, err
			}
			w.records = append(w.records, record)
		}
		if len(w.pages) == maxPages || r.requests >= r.limits.Requests {
			break
		}
	}
	return w, nil
}

// noteLaterWrites marks the writes as ended that have a record between the end of the reader's period and until. Their
// earlier records would otherwise look like unfinished writes.
func (r *newestReader) noteLaterWrites(ctx context.Context, until string) error {
	q := r.search.query
	q.Since = q.Until
	q.Until = until
	q.File = string(auditlog.Changes)
	later, err := r.read(ctx, q, laterPages)
	for _, record := range later.records {
		r.rows.endedWrites[record.Request] = true
	}
	return err
}

// accept adds a complete window that begins at start, and reports whether the search needs an older window.
func (r *newestReader) accept(w auditWindow, start string) bool {
	for _, page := range w.pages {
		r.rows.addNotes(page)
	}
	// A node whose clock was set back also returns records of older windows.
	records := slices.DeleteFunc(w.records, func(record AuditRecord) bool { return record.Time < start })
	if !r.rows.add(records, r.limits.Rows, r.omit) {
		return false
	}
	if start == r.search.query.Since {
		r.rows.Before = ""
		return false
	}
	r.rows.Before = start
	return len(r.rows.Records) < r.limits.Rows
}

// readBackwards reads windows from the end of the period, until it has enough rows or reaches a limit.
func (r *newestReader) readBackwards(ctx context.Context) error {
	since, err := time.Parse(auditlog.TimeLayout, r.search.query.Since)
	if err != nil {
		return fmt.Errorf("the start of the search: %w", err)
	}
	end, err := r.findEnd(ctx)
	if err != nil {
		return err
	}
	width := min(firstWindow, end.Sub(since)/windowShrinkage)
	var floor time.Time // if set, a page of matches is known to lie between this time and end
	isBisecting := false
	for r.mayContinue() {
		width = min(max(width.Truncate(time.Microsecond), narrowestWindow), end.Sub(since))
		start := end.Add(-width)
		q := r.search.query
		q.Since = formatAuditTime(start)
		q.Until = formatAuditTime(end)
		maxPages := 1
		if width <= narrowestWindow {
			maxPages = r.limits.Requests
		}
		w, err := r.read(ctx, q, maxPages)
		if err != nil {
			return err
		}
		switch {
		case !w.isComplete():
			if len(w.records) >= r.limits.Rows {
				floor = start
			}
			if isBisecting {
				width /= 2
			} else {
				width /= windowShrinkage
			}
			continue
		case !r.accept(w, q.Since):
			return nil
		}
		end = start
		// An empty window after a full one means that a burst of records ends between them.
		isBisecting = len(w.records) == 0 && !floor.IsZero() && floor.Before(end)
		switch {
		case isBisecting:
			width = end.Sub(floor) / 2
		case len(w.records) == 0:
			width = min(width, end.Sub(since)/windowGrowth+narrowestWindow) * windowGrowth // cannot overflow
		default:
			width *= 2
		}
	}
	if r.rows.Before == "" {
		return errTooDense
	}
	return nil
}

func (r *newestReader) mayContinue() bool {
	isLate := r.rows.Before != "" && time.Since(r.started) >= r.limits.Time
	return r.requests < r.limits.Requests && !isLate
}

// findEnd returns the end of the period, or the time just after the log's last record if that is earlier. It asks the
// region, because the local clock may be behind.
func (r *newestReader) findEnd(ctx context.Context) (time.Time, error) {
	last, err := r.read(ctx, AuditQuery{Last: 1, BestEffort: r.search.query.BestEffort}, r.limits.Requests)
	if err != nil {
		return time.Time{}, err
	}
	if !last.isComplete() {
		return time.Time{}, errTooDense
	}
	for _, page := range last.pages {
		r.rows.addNotes(page)
	}
	newest, err := last.newestTime()
	if err != nil {
		return time.Time{}, fmt.Errorf("cannot parse the response: %w", err)
	}
	end := max(formatAuditTime(newest.Add(time.Microsecond)), r.search.query.Since)
	if until := r.search.query.Until; until != "" {
		end = min(end, until)
	}
	return time.Parse(auditlog.TimeLayout, end)
}

func formatAuditTime(t time.Time) string { return t.UTC().Format(auditlog.TimeLayout) }
