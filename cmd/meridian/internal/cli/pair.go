package cli

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

// newPair returns the connection of s with its region's partner. It reaches the partner only if the target names it.
func (s *Session) newPair() (*kms.Pair, error) {
	pair := &kms.Pair{Warn: s.WarnAlways}
	t := s.Target
	if t.Partner == nil || len(t.PartnerEndpoints) > 0 { // the latter fails over by itself
		return pair, nil
	}
	conn, err := client.New(t.PartnerTarget().Config)
	if err != nil {
		return nil, clierr.UsageError("the partner %s: %w", t.Partner.ID, err)
	}
	convert := s.ConvertError
	s.ConvertError = func(err error, node string) error {
		if isSilent(err) {
			return fmt.Errorf("%w. To call its partner instead, pass --region %s", convert(err, node), t.Partner.ID)
		}
		return convert(err, node)
	}
	pair.Own = kms.PairRegion{ID: t.Region, Conn: s.Conn, ConvertError: s.ConvertError}
	pair.Partner = kms.PairRegion{ID: t.Partner.ID, Conn: conn, ConvertError: func(err error, node string) error {
		if isSilent(err) {
			return clierr.Fail(clierr.ExitUnavailable, fmt.Errorf("region %s is unreachable (%w). If it is lost, run "+
				"meridian region takeover --lost %[1]s. See %[3]s", t.Partner.ID, err, protocol.LostRegionPage))
		}
		return convert(err, node)
	}}
	return pair, nil
}

// isSilent reports whether no node of a region has responded to a call, and the call has had no effect.
func isSilent(err error) bool {
	hasResponded := errors.As(err, new(*client.Error)) || errors.As(err, new(x509.CertificateInvalidError))
	return errors.Is(err, client.ErrUnreachable) && !hasResponded && !errors.Is(err, client.ErrOutcomeUnknown)
}

// staysInRegion reports whether a flag confines a command's changes to the region that it calls.
func staysInRegion(c *cobra.Command) bool {
	return slices.ContainsFunc([]string{"here", "local"}, func(name string) bool {
		flag := c.Flags().Lookup(name)
		return flag != nil && flag.Value.String() == "true"
	})
}

const failsOverAnnotation = "meridian-fails-over"

// FailOverToPartner marks a command that only makes cryptographic calls. Its session turns to the target's partner while
// the region is unreachable. Other commands must not, because they would show or check the wrong region's state.
func FailOverToPartner(c *cobra.Command) {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[failsOverAnnotation] = ""
}

// failsOver reports whether a command uses the partner. --failover names the second region itself.
func failsOver(c *cobra.Command) bool {
	_, isMarked := c.Annotations[failsOverAnnotation]
	return isMarked && !c.Flags().Changed("failover")
}

// withPair is like WithTarget, with a client that fails over to t's partner, if it has one. Sessions that are derived
// from the result's Target do not.
func (s *Session) withPair(t *target.Target) (*Session, error) {
	if t.Partner == nil {
		return s.WithTarget(t)
	}
	var paired *Session
	both := *t
	both.PartnerEndpoints = t.Partner.Endpoints
	both.CA = t.PartnerTarget().CA
	both.OnOutage = func(err error) { paired.OnOutage(err) }
	paired, err := s.WithTarget(&both)
	if err != nil {
		return nil, err
	}
	paired.Target = t
	paired.OnOutage = func(error) {
		s.Warn("Warning: region %s is unreachable, so the command calls its partner %s. See %s",
			t.Region, t.Partner.ID, protocol.LostRegionPage)
	}
	return paired, nil
}

// failoverCallError is CallError for a call that failed in both regions of a pair. The exit code is that of the error
// to which err unwraps.
func failoverCallError(err *client.FailoverError, node, keySource string, now time.Time) error {
	second := CallError(err.Second, node, keySource, now)
	code := clierr.ExitCode(second)
	if errors.Is(err, client.ErrUnreachable) {
		code = clierr.ExitUnavailable
	}
	text := fmt.Sprintf("the region is unreachable (%v), and its partner also failed: %v. See %s",
		err.First, second, protocol.LostRegionPage)
	return clierr.Fail(code, &explainedError{strings.ReplaceAll(text, "\n", "; "), err})
}
