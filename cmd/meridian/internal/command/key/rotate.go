package key

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// Bounds of the automatic rotation interval (see UpdateRotationPolicy in the API reference).
const (
	minRotationInterval = 7 * 24 * time.Hour
	maxRotationInterval = 730 * 24 * time.Hour
)

// suggestedRotationIntervals are the values that shell completion offers.
var suggestedRotationIntervals = []string{"30d", "90d", "180d", "365d"}

// rotationIntervalForm is the only form that the API accepts.
var rotationIntervalForm = regexp.MustCompile(`^[1-9][0-9]*[dhms]$`)

// checkRotationInterval rejects an interval that the API would reject.
func checkRotationInterval(flag, text string) error {
	if parseRotationInterval(text) == 0 {
		return clierr.UsageError("%s %q: expected a number of days from 7d to 730d, such as 90d", flag, text)
	}
	return nil
}

// parseRotationInterval returns 0 for an interval that is malformed or out of range.
func parseRotationInterval(text string) time.Duration {
	d, err := str2duration.ParseDuration(text)
	if err != nil || !rotationIntervalForm.MatchString(text) || d < minRotationInterval || d > maxRotationInterval {
		return 0
	}
	return d
}

// rotateFlags are the flags of `meridian key rotate`.
type rotateFlags struct {
	every              string
	off, force, dryRun bool
}

// newKeyRotateCommand returns `meridian key rotate`. With --every or --off, the command changes only the rotation
// schedule and creates no version.
func newKeyRotateCommand(v *cli.APICommand) *cobra.Command {
	var f rotateFlags
	c := &cobra.Command{
		Use:   "rotate KEY",
		Short: "Rotate a key now or on a schedule",
		Long: `Creates a new version of a key. A symmetric key encrypts with the new version
from then on, and can still decrypt ciphertexts of older versions. For an
asymmetric key, the new version becomes the default for "meridian sign" and for
exporting the public key. An HMAC key cannot be rotated, because a MAC does not
name its version.

The newest version must be at least 7 days old, even if it is the first one.
The setting limits.version_interval changes that minimum. If a key has leaked,
root or a session with the grant operate can rotate it at once with --force.

A replicated key rotates in its primary region. The new version is pending, and
the old one stays in use, until every region has it. If a region is away, the
command exits with code 5, and the rotation finishes when that region returns.

--every and --off change the automatic rotation schedule and do not create a
version.`,
		Example: `  meridian key rotate alias/payments
  meridian key rotate alias/payments --force
  meridian key rotate alias/payments --every 90d
  meridian key rotate alias/payments --off`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		switch {
		case f.every == "" && !f.off:
			return f.rotate(ctx, s, key)
		case f.force:
			return clierr.UsageError("--force rotates the key now, and cannot be used with --every or --off")
		case f.every != "" && f.off:
			return clierr.UsageError("--every and --off cannot be used together")
		case f.every != "":
			if err := checkRotationInterval("--every", f.every); err != nil {
				return err
			}
		}
		return f.setPolicy(ctx, s, key)
	})
	fl := c.Flags()
	fl.StringVar(&f.every, "every", "", "`TIME` between automatic rotations, 7d to 730d")
	fl.BoolVar(&f.off, "off", false, "turn automatic rotation off")
	fl.BoolVar(&f.force, "force", false, "rotate even if the newest version is too recent; needs root or the grant operate")
	cli.CompleteFlag(c, "every", suggestedRotationIntervals)
	cli.AddDryRun(c, &f.dryRun)
	return c
}

// rotate creates a new version of the key now and prints the result. A dry run only checks the permission, and the
// key's state and origin.
func (f *rotateFlags) rotate(ctx context.Context, s *cli.Session, keyArg string) error {
	ref, err := s.KeyRef(ctx, keyArg)
	if err == nil && s.ReachesPartner() && protocol.WithoutRegion(ref) == protocol.FirstAlias {
		ref, err = s.KeyID(ctx, ref) // the key's home may be the partner, in which this alias names another key
	}
	if err != nil {
		return err
	}
	if f.dryRun && !s.Explain {
		if _, err := createVersion(ctx, s.CheckOnlyIf(true), ref, f.force); err != nil {
			return err
		}
		k, err := describeRotatableKey(ctx, s, ref)
		if err != nil {
			return err
		}
		if !f.force {
			warnIfRecentlyRotated(s, k)
		}
		return printDryRun(s, "rotate", "key "+k.ID, "")
	}
	if f.force && !s.Explain {
		if err := finishPendingRotation(ctx, s, ref); err != nil {
			return err
		}
	}
	result, err := createVersion(ctx, s, ref, f.force)
	if err != nil {
		return err
	}
	err = printChange(s, result, fmt.Sprintf("rotated key %s to version %s", result.Key, result.Version))
	if err == nil && !s.Quiet {
		warnIfKeyPair(ctx, s, result.Key)
	}
	return err
}

// warnIfRecentlyRotated warns in a dry run if the default of limits.version_interval would forbid the rotation. No
// action returns the region's own value.
func warnIfRecentlyRotated(s *cli.Session, k kms.Key) {
	newest := cmp.Or(k.LastRotation, k.Created)
	created, err := time.Parse(time.RFC3339, newest)
	if err != nil || time.Since(created) < protocol.DefaultVersionInterval {
		s.WarnAlways("the newest version was created at %s, so the rotation fails unless the region's "+
			"limits.version_interval is below its default of 7 days; a dry run cannot check that setting", newest)
	}
}

// finishPendingRotation puts a pending version into use. That version may have leaked together with the key, so a
// forced rotation must add another.
func finishPendingRotation(ctx context.Context, s *cli.Session, ref string) error {
	k, err := s.Describe(ctx, ref)
	if err == nil {
		err = s.TurnToHome(ctx, &k)
	}
	if err == nil && k.IsShared() && k.MultiRegion.PendingVersion != "" {
		_, err = createVersion(ctx, s, ref, true)
	}
	return err
}

// createVersion calls CreateKeyVersion.
func createVersion(ctx context.Context, s *cli.Session, ref string, force bool) (changeResult, error) {
	id, version, info, err := s.CreateKeyVersion(ctx, ref, force)
	if kms.HasErrorCode(err, protocol.CodeRejectedReplicationPending) {
		s.Warn("The key keeps working with its current version, and a retry adds no second one. To go on without a "+
			"region that is lost: meridian key replica remove %s REGION or, for the partner of a pair, meridian region "+
			"takeover --lost REGION. See %s", ref, protocol.LostRegionPage)
	}
	return changeResult{Done: "rotated", Key: id, Version: version, ResponseInfo: info}, err
}

// warnIfKeyPair says that the rotation of a key pair does not reach clients of the AWS API. It says nothing if the key
// cannot be described, because the rotation has succeeded and does not need that permission.
func warnIfKeyPair(ctx context.Context, s *cli.Session, id string) {
	k, err := s.Probe().Describe(ctx, id)
	if err == nil && crypto.AlgorithmOf(k.Spec).Kind() == crypto.KindKeyPair {
		s.Warn("Clients of the AWS API keep using the first version of a key pair, so create a new key for them.")
	}
}

// setPolicy turns automatic rotation on if --every is set, and otherwise off, and prints the result. A dry run only
// checks the permission, and the key's state, origin and spec.
func (f *rotateFlags) setPolicy(ctx context.Context, s *cli.Session, keyArg string) error {
	id, err := s.KeyID(ctx, keyArg)
	if err != nil {
		return err
	}
	outcome := "no longer rotated"
	if f.every != "" {
		outcome = "rotated every " + f.every
	}
	result := changeResult{Done: outcome, Key: id}
	result.ResponseInfo, err = s.CheckOnlyIf(f.dryRun).UpdateRotationPolicy(ctx, id, f.every)
	if err == nil && f.dryRun && !s.Explain {
		k, err := describeRotatableKey(ctx, s, id)
		switch {
		case err != nil:
			return err
		case crypto.AlgorithmOf(k.Spec) != 0 && !crypto.AlgorithmOf(k.Spec).CanAutoRotate():
			return clierr.Fail(clierr.ExitFailed, fmt.Errorf(
				"key %s has spec %s, which does not support automatic rotation", k.ID, k.Spec,
			))
		}
		return printDryRunOutcome(s, outcome, k.ID)
	}
	return printOutcome(s, err, result, fmt.Sprintf("key %s is %s", id, outcome))
}

// describeRotatableKey describes a key for a dry run, and fails if the key's state, origin, spec or region rules out
// a new version.
func describeRotatableKey(ctx context.Context, s *cli.Session, ref string) (kms.Key, error) {
	k, err := describeAndCheckState(ctx, s, ref, operation{protocol.ActionCreateKeyVersion, "rotate"})
	if err == nil && strings.EqualFold(k.Origin, cli.OriginExternal) {
		err = clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"key %s has origin EXTERNAL, so it can have only one version", k.ID))
	}
	if err == nil && !crypto.AlgorithmOf(k.Spec).CanRotate() {
		err = clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"key %s has spec %s, so it can have only one version; create another key instead", k.ID, k.Spec))
	}
	if err == nil {
		err = s.RequirePrimary(ctx, &k, "rotation")
	}
	return k, err
}
