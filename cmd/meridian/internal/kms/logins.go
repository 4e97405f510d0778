package kms

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/auditsearch"
)

// Limits of the search for logins. An operator waits for it, so in a large audit log it reads only the newest part.
const (
	loginSearchPeriod   = 30 * 24 * time.Hour
	loginSearchRequests = 32
	loginSearchTime     = 2 * time.Second // per region, once a part of the period has been read
	loginSearchTimeout  = 15 * time.Second
)

// MissingLogins is the result of [Client.FindMissingLogins].
type MissingLogins struct {
	People []string
	Since  string   // the start of the period that was searched
	Notes  []string // the reasons why the search may have missed a login
}

// FindMissingLogins returns those people for whom the audit logs of the region and its partner show no recent login
// through an issuer. It matches people as a lock-out does. After an error, the result has the people not found so far.
func (c *Client) FindMissingLogins(
	ctx context.Context, issuer Issuer, people []string, now time.Time,
) (MissingLogins, error) {
	isMissing := map[string]bool{}
	for _, person := range people {
		isMissing[strings.ToLower(person)] = true
	}
	// Only the first login of each person makes a row, so the search of a region ends when it has found them all.
	limits := AuditLimits{Rows: len(isMissing), Requests: loginSearchRequests, Time: loginSearchTime}
	noteLogin := func(login *AuditRecord) (omit bool) {
		before := len(isMissing)
		delete(isMissing, strings.ToLower(login.Subject))
		if issuer.NameClaim != "" { // otherwise the client has chosen the name
			delete(isMissing, strings.ToLower(login.Session))
		}
		return len(isMissing) == before
	}
	since := now.Add(-loginSearchPeriod)
	// The records have only the issuer's name, which a removed issuer may have had before.
	if created, ok := ParseAuditTime(issuer.Created, now); ok && created.After(since) {
		since = created
	}
	query := AuditQuery{
		ActionName: protocol.ActionAssumeRoleWithOIDC,
		Issuer:     issuer.Name,
		Outcome:    auditsearch.OutcomeOK,
		Since:      formatAuditTime(since),
		BestEffort: true,
	}
	ctx, cancel := context.WithTimeout(ctx, loginSearchTimeout)
	defer cancel()
	noWarnings := func(string, ...any) {} // only a search for a key has any
	rows, err := c.SearchAudit(query, noWarnings).ReadNewest(ctx, limits, noteLogin)
	if rows.Before != "" {
		rows.Notes = append(rows.Notes, "Earlier logins were not searched, because that would take too long.")
	}
	if len(rows.Unreachable) > 0 {
		rows.Notes = append(rows.Notes, "Some records are not included: "+UnreachableText(rows.Unreachable)+".")
	}
	wasFound := func(person string) bool { return !isMissing[strings.ToLower(person)] }
	return MissingLogins{
		People: slices.DeleteFunc(slices.Clone(people), wasFound),
		Since:  cmp.Or(rows.Before, query.Since),
		Notes:  rows.Notes,
	}, err
}
