package kms

import (
	"slices"
	"strings"

	"meridian/cluster/audit/auditsearch"
)

// AuditRows is the newest part of a search, in which the records of one write are merged into one row.
type AuditRows struct {
	Records []AuditRecord // newest first
	// Before is the time from which on all matches were read, and so the Until of a search for the older ones. It is
	// empty if the whole period was read.
	Before      string
	Omitted     int      // how many records the caller's filter left out
	Unreachable []string // nodes whose records are missing
	Notes       []string // other reasons why a request may be missing

	endedWrites map[string]bool // by request id
}

// add adds records that are older than all earlier ones, and sets Before. It returns false if the limit left some out.
// Records with the same time stay together even beyond the limit, because Before could not separate them.
func (rows *AuditRows) add(records []AuditRecord, limit int, omit func(*AuditRecord) bool) bool {
	slices.SortStableFunc(records, func(a, b AuditRecord) int { return strings.Compare(a.Time, b.Time) })
	for _, record := range slices.Backward(records) {
		isWrite := record.Event != auditsearch.EventRequest
		switch {
		case isWrite && rows.endedWrites[record.Request]: // The write's last record has the row.
		case len(rows.Records) >= limit && record.Time < rows.Before:
			return false
		case omit(&record):
			rows.Omitted++
		default:
			rows.Records = append(rows.Records, record)
		}
		if isWrite && record.Request != "" {
			rows.endedWrites[record.Request] = true
		}
		rows.Before = record.Time
	}
	return true
}

// addRegion adds the rows of another region. It keeps only the period that was read in both.
func (rows *AuditRows) addRegion(other AuditRows, region string) {
	for _, record := range other.Records {
		record.Region = region
		rows.Records = append(rows.Records, record)
	}
	rows.Before = max(rows.Before, other.Before)
	rows.Records = slices.DeleteFunc(rows.Records, func(r AuditRecord) bool { return r.Time < rows.Before })
	slices.SortStableFunc(rows.Records, func(a, b AuditRecord) int { return strings.Compare(b.Time, a.Time) })
	rows.Omitted += other.Omitted
	rows.Unreachable = append(rows.Unreachable, other.Unreachable...)
	for _, note := range other.Notes {
		rows.Notes = append(rows.Notes, "In "+region+": "+note)
	}
}

// addNotes keeps the reasons, other than its caveats, why a page may lack a request.
func (rows *AuditRows) addNotes(page *AuditPage) {
	rows.Unreachable = appendNew(rows.Unreachable, page.SilentNodes.NodeId...)
	for _, gap := range page.Gaps.Gap {
		rows.Notes = appendNew(rows.Notes, gap.String())
	}
	if callers := page.SampledCallers.Who; len(callers) > 0 {
		note := "Some rejected requests of " + strings.Join(callers, ", ") + " were only counted."
		rows.Notes = appendNew(rows.Notes, note)
	}
}

// appendNew appends the texts that the list does not have yet.
func appendNew(list []string, texts ...string) []string {
	for _, text := range texts {
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}
