package audit

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// filterFlags are the flags with which search and tail select audit records.
type filterFlags struct {
	users, actions, contexts                 []string
	key, request, outcome, node, file, since string
	issuer, subject, session                 string
	isLiteral                                bool
}

func (f *filterFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.key, "key", "", "`KEY` id, ARN or alias; an alias also matches the key that it currently points to")
	fl.StringSliceVar(&f.users, "user", nil,
		"`NAMES` of callers: users, root, meridian (the region itself), or access key ids; for a user named root, "+
			"write user/root")
	fl.StringVar(&f.issuer, "issuer", "", "`NAME` of the issuer of a workload's token; also matches changes to it")
	fl.StringVar(&f.subject, "subject", "",
		"`SUBJECT` of a workload's token, without wildcards, or a person; also matches changes to a trust in it")
	fl.StringVar(&f.session, "session", "",
		"`NAME` that a workload has given its session, or a person's present or former name")
	fl.BoolVar(&f.isLiteral, "literal", false, "match --subject and --session exactly, without looking up a person")
	fl.StringSliceVar(&f.actions, "action", nil, "`NAMES` of actions or permissions, such as Encrypt,kms:Decrypt")
	fl.StringVar(&f.request, "request", "", "`ID` of the request")
	fl.StringArrayVar(&f.contexts, "context", nil,
		"`NAME=VALUE` pair that the encryption context must contain; may be repeated")
	fl.StringVar(&f.outcome, "outcome", "",
		"`CODE` of the response: OK, unknown, an error code, or refused (or denied) for any error, "+
			"including that of a single row")
	fl.StringVar(&f.node, "node", "", "`ID` of the only node to query")
	fl.StringVar(&f.file, "file", "",
		"`KIND` of records: changes (writes, membership) or uses (reads, key usage, rejected requests)")
	fl.StringVar(&f.since, "since", "",
		"`TIME` to start at: an age (90m, 24h, 30d), a date or 2026-12-25T08:00 in UTC, or RFC 3339")
	cli.OnlyOnce(c, "key", "request", "outcome", "node", "file", "since", "issuer", "subject", "session")
	cli.CompleteFlag(c, "outcome", []string{auditsearch.OutcomeOK, auditsearch.OutcomeRejected, auditsearch.OutcomeUnknown})
	cli.CompleteFlag(c, "file", []string{string(auditlog.Changes), string(auditlog.Uses)})
}

// query validates the flags and returns the search that they describe. It may call the region to resolve --key.
func (f *filterFlags) query(ctx context.Context, s *cli.Session) (q kms.AuditQuery, err error) {
	if kind := auditlog.Kind(f.file); kind != "" && kind != auditlog.Changes && kind != auditlog.Uses {
		return q, clierr.UsageError("--file %q: expected changes or uses", f.file)
	}
	names, err := auditsearch.ParseActions(strings.Join(f.actions, ","))
	if err != nil {
		return q, clierr.UsageError("--action: %w", err)
	}
	outcome, err := auditsearch.ParseOutcome(f.outcome)
	if err != nil {
		return q, clierr.UsageError("--outcome: %w", err)
	}
	q = kms.AuditQuery{
		Who:        strings.Join(f.users, ","),
		ActionName: strings.Join(names, ","),
		Issuer:     f.issuer,
		Subject:    f.subject,
		Session:    f.session,
		Request:    f.request,
		Outcome:    outcome,
		NodeID:     f.node,
		File:       f.file,
	}
	q.Since, err = parseTimeFlag(s.Printer, "Since", f.since)
	if err == nil {
		q.EncryptionContext, err = cli.ContextJSON(f.contexts)
	}
	if err == nil && f.key != "" {
		q.KeyID, err = s.KeyRef(ctx, f.key)
	}
	if err == nil && !f.isLiteral {
		followPerson(ctx, s, &q)
	}
	return q, err
}

// parseTimeFlag converts text, the value of --since or --until, for the API. It returns "" if text is empty, and warns
// if the time is probably not the one that the user meant.
func parseTimeFlag(p *cliout.Printer, name, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	t, ok := kms.ParseAuditTime(text, time.Now())
	if !ok {
		return "", clierr.UsageError(
			"--%s %q: expected an age, such as 90m, 24h or 30d, or a time in 1970 or later, such as 2026-12-25 or "+
				"2026-12-25T08:00:00Z",
			strings.ToLower(name), text,
		)
	}
	if caveat := timeCaveat(name, text, t, time.Now()); caveat != "" {
		p.WarnAlways("--%s %s %s", strings.ToLower(name), text, caveat)
	}
	return t.UTC().Format(auditlog.TimeLayout), nil
}

// zonelessTimePattern matches the times that parseTime takes as UTC.
var zonelessTimePattern = regexp.MustCompile(`^\d{4}-\d\d-\d\d([T ][\d:]+)?$`)

// timeCaveat says why a bound of a search is probably not the time that was meant, or returns "".
func timeCaveat(name, text string, t, now time.Time) string {
	var caveats []string
	if name == "Since" && t.After(now) {
		caveats = append(caveats, fmt.Sprintf(
			"is %v in the future, so no record can match yet", t.Sub(now).Round(time.Second),
		))
	}
	if _, offset := now.Zone(); offset != 0 && zonelessTimePattern.MatchString(text) {
		caveats = append(
			caveats,
			"is interpreted as UTC; for local time, write "+t.Format("2006-01-02T15:04:05")+now.Format("Z07:00"),
		)
	}
	return strings.Join(caveats, ", and ")
}
