package kms

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/protocol"
)

// Limits of the search for logins. An operator waits for it, so in a large audit log it reads only the newest part.
const (
	loginSearchRequests = 32
	loginSearchTime     = 2 * time.Second // per region, once a part of the period has been read
	loginSearchTimeout  = 15 * time.Second
)

// Logins connects the subjects of an issuer with the names under which they have logged in.
type Logins struct {
	Since     string   // the start of the period that was searched
	IsPartial bool     // a limit has left the earlier logins out
	Notes     []string // the reasons why the search may have missed a login

	all []login // each once, the latest first
}

// login has no name if the issuer has no name claim.
type login struct{ subject, name string }

// Person is a subject that has logged in.
type Person struct {
	Subject string   `json:"subject"`
	Names   []string `json:"names,omitempty"` // the values of the issuer's name claim, the latest first
}

func (p Person) String() string {
	if len(p.Names) == 0 {
		return "subject " + p.Subject
	}
	return "subject " + p.Subject + " (" + strings.Join(p.Names, ", earlier ") + ")"
}

// IsAddress reports whether text looks like an e-mail address, and not like the subject of a workload.
func IsAddress(text string) bool {
	return strings.Contains(text, "@") && !strings.ContainsAny(text, ":*")
}

// Find returns the person with a subject, or else all people who have had a name, the latest holder first. It ignores
// case, unless a subject matches exactly.
func (l Logins) Find(text string) []Person {
	for _, matches := range []func(login) bool{
		func(one login) bool { return one.subject == text },
		func(one login) bool { return strings.EqualFold(one.subject, text) },
		func(one login) bool { return strings.EqualFold(one.name, text) },
	} {
		var people []Person
		for _, one := range l.all {
			if matches(one) && !slices.ContainsFunc(people, func(p Person) bool { return p.Subject == one.subject }) {
				people = append(people, l.person(one.subject))
			}
		}
		if len(people) > 0 {
			return people
		}
	}
	return nil
}

func (l Logins) person(subject string) Person {
	p := Person{Subject: subject}
	for _, one := range l.all {
		if one.subject == subject && one.name != "" {
			p.Names = append(p.Names, one.name)
		}
	}
	return p
}

// OwnNames returns the names of a result of Find, without those that have passed to another person.
func (l Logins) OwnNames(p Person) []string {
	hasPassed := func(name string) bool { return l.Find(name)[0].Subject != p.Subject }
	return slices.DeleteFunc(slices.Clone(p.Names), hasPassed)
}

// Logins reads the logins through an issuer from the audit logs of the region and its partner. After an error, the
// result has those that were read.
func (c *Client) Logins(ctx context.Context, issuer Issuer) (Logins, error) {
	latest := map[login]string{}
	note := func(record *AuditRecord) (omit bool) {
		one := login{subject: record.Subject}
		if issuer.NameClaim != "" { // otherwise the client has chosen the name
			one.name = record.Session
		}
		latest[one] = max(latest[one], record.Time)
		return true
	}
	// The records have only the issuer's name, which a removed issuer may have had before.
	since, ok := ParseAuditTime(issuer.Created, time.Now())
	if !ok {
		since = time.Unix(0, 0)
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
	// No login makes a row, so only the other limits end the search.
	limits := AuditLimits{Rows: 1, Requests: loginSearchRequests, Time: loginSearchTime}
	rows, err := c.Probe().SearchAudit(query, noWarnings).ReadNewest(ctx, limits, note)
	if rows.Before != "" {
		rows.Notes = append(rows.Notes, "Logins before "+rows.Before+" were not searched: that would take too long.")
	}
	if len(rows.Unreachable) > 0 {
		rows.Notes = append(rows.Notes, "Some records are not included: "+UnreachableText(rows.Unreachable)+".")
	}
	latestFirst := func(a, b login) int { return cmp.Compare(latest[b], latest[a]) }
	return Logins{
		Since:     cmp.Or(rows.Before, query.Since),
		IsPartial: rows.Before != "",
		Notes:     rows.Notes,
		all:       slices.SortedFunc(maps.Keys(latest), latestFirst),
	}, err
}

// PeopleText lists people, for use in a sentence.
func PeopleText(people []Person) string {
	var texts []string
	for _, p := range people {
		texts = append(texts, p.String())
	}
	return strings.Join(texts, " and ")
}
