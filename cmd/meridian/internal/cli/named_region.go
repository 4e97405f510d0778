package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

// regionalCommands act on a region's own nodes, state or logs, in which its partner cannot stand in.
var regionalCommands = []string{"audit", "backup", "bench", "cluster", "recover", "region", "seal", "status"}

// needsRegionItself reports whether a command fails if the partner of the named region responds.
func needsRegionItself(c *cobra.Command) bool {
	path := strings.Fields(c.CommandPath())
	return staysInRegion(c) || len(path) > 1 && slices.Contains(regionalCommands, path[1])
}

// checksResponsesOnly reports whether a command saves the request of checkNamedRegion, which would delay its failover.
// The Kubernetes plugin needs that request, because its calls bypass the typed client.
func checksResponsesOnly(c *cobra.Command, t *target.Target) bool {
	return failsOver(c) && t.Partner != nil && c.Name() != "k8s-plugin"
}

// checkNamedRegion fails if another region responds. It lets an outage pass, so that the command can report it or fail
// over. The client then repeats the check before its first write.
func (s *Session) checkNamedRegion(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, target.OptionalCheckTimeout)
	defer cancel()
	responder, err := s.CheckRegion(ctx)
	if errors.Is(err, kms.ErrWrongRegion) {
		return err
	}
	if responder != "" && responder != s.Target.Named {
		s.WarnAlways("the endpoint leads to %s, which stands in for its partner %s", responder, s.Target.Named)
	}
	return nil
}
