package auditing

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/actions"
	"meridian/cluster/audit"
	"meridian/cluster/audit/trail"
	"meridian/cmd/meridian/cli"
)

// filterFlags say which lines are wanted.
type filterFlags struct {
	key, user, action, request string
	outcome, node, file, since string
	contexts                   []string
}

func (f *filterFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.key, "key", "", "`KEY` by id, ARN or alias; an alias also stands for the key that it names now")
	fl.StringVar(&f.user, "user", "", "`NAME` or ARN of who asked, root, meridian (the region itself), or the id of an access key")
	fl.StringVar(&f.action, "action", "", "`NAME` of the action, such as Decrypt")
	fl.StringVar(&f.request, "request", "", "`ID` of the request")
	fl.StringArrayVar(&f.contexts, "context", nil, "`NAME=VALUE` that the encryption context has; may be repeated")
	fl.StringVar(&f.outcome, "outcome", "", "`CODE` of the answer: OK, unknown, that of an error, or refused for any error, also of a row")
	fl.StringVar(&f.node, "node", "", "`ID` of the only node to ask")
	fl.StringVar(&f.file, "file", "", "`KIND` of lines: changes (writes, members) or uses (reads, uses of keys, refusals)")
	fl.StringVar(&f.since, "since", "", "`TIME` to begin at: 90m, 24h or 30d ago, a date or 2026-12-25T08:00 in UTC, or RFC 3339")
	cli.CompleteFlag(c, "outcome", []string{audit.OutcomeOK, audit.OutcomeRefused, audit.OutcomeUnknown})
	cli.CompleteFlag(c, "file", []string{string(trail.Changes), string(trail.Uses)})
}

// params are those of SearchAuditTrail.
func (f *filterFlags) params(ctx context.Context, s *cli.Session) (params map[string]string, err error) {
	if kind := trail.Kind(f.file); kind != "" && kind != trail.Changes && kind != trail.Uses {
		return nil, cli.UsageError("--file %q: want changes or uses", f.file)
	}
	params = map[string]string{"Who": f.user, "ActionName": spelled(f.action), "Request": f.request, "Outcome": f.outcome, "NodeId": f.node, "File": f.file}
	maps.DeleteFunc(params, func(_, value string) bool { return value == "" })
	if err := addTime(params, "Since", f.since); err != nil {
		return nil, err
	}
	if err := cli.AddContext(params, "EncryptionContext", f.contexts); err != nil {
		return nil, err
	}
	if f.key != "" {
		params["KeyId"], err = s.KeyRef(ctx, f.key)
	}
	return params, err
}

// spelled is an action of the API in its own case. What the region does itself has other names.
func spelled(action string) string {
	for _, a := range actions.All() {
		if strings.EqualFold(a.Name, action) {
			return a.Name
		}
	}
	return action
}

// addTime adds what the flag of a parameter's name says, if it is given.
func addTime(params map[string]string, name, text string) error {
	if text == "" {
		return nil
	}
	t, ok := parseTime(text, time.Now())
	if !ok {
		return cli.UsageError("--%s %q: want how long ago, such as 90m, 24h or 30d, or a time from 1970 on, such as 2026-12-25 or 2026-12-25T08:00:00Z", strings.ToLower(name), text)
	}
	params[name] = t.UTC().Format(trail.TimeLayout)
	return nil
}

// parseTime reads how long ago something was, or when. Without a zone that is in UTC, as lines are.
func parseTime(text string, now time.Time) (t time.Time, ok bool) {
	if days, err := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16); err == nil && strings.HasSuffix(text, "d") {
		t = now.UTC().AddDate(0, 0, -int(days))
	} else if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		t = now.Add(-ago)
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if at, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
			t = at
		}
	}
	return t, t.Unix() >= 0 && t.UTC().Year() <= 9999
}
