package cli

import (
	"context"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/target"
)

// Failover is the second region of a command, which --failover names.
type Failover struct {
	ID      string
	Session *Session // calls the second region
	First   string   // names the first region in messages
}

// Close closes the second region's client.
func (f *Failover) Close() { f.Session.Client.Close() }

// NewFailover finds the endpoints, CA and access key of the region with this id. It never calls the session's region,
// so the result is the same whether that is up or down. The caller closes the result.
func (v *APICommand) NewFailover(ctx context.Context, s *Session, id string) (*Failover, error) {
	if id == "" {
		return nil, clierr.UsageError("--failover needs the id of a region")
	}
	t, err := v.resolver(s.In).Other(ctx, s.Target, id, target.AsFailover)
	if err != nil {
		return nil, clierr.Wrap(err, "--failover %s: ", id)
	}
	first := "the region at " + strings.Join(s.Target.Endpoints, ", ")
	if s.Target.Known != nil {
		first = "region " + s.Target.Known.ID
	}
	inFirst := func(endpoint string) bool { return slices.Contains(s.Target.Endpoints, endpoint) }
	if slices.ContainsFunc(t.Endpoints, inFirst) || s.Target.Known != nil && s.Target.Known.ID == id {
		return nil, clierr.UsageError("--failover %s: the command already calls that region; name a second one", id)
	}
	if err := v.Flags.CheckHostCaller(t, s.warnOf); err != nil {
		return nil, clierr.Wrap(err, "--failover %s: ", id)
	}
	second, err := s.WithTarget(t)
	if err != nil {
		return nil, clierr.Wrap(err, "--failover %s: ", id)
	}
	return &Failover{ID: id, Session: second, First: first}, nil
}
