package key

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// printExisting prints the key that --alias already names, or fails if that key differs from the request.
func (f *keyCreateFlags) printExisting(ctx context.Context, s *cli.Session, k kms.Key, r kms.CreateKeyRequest) error {
	differences, err := f.compare(ctx, s, k, r)
	switch {
	case err != nil:
		return err
	case len(differences) > 0:
		return fmt.Errorf("%s exists, but its key %s differs: %s. The key was not changed",
			f.alias, k.ID, strings.Join(differences, "; "))
	case f.dryRun:
		return printDryRunOutcome(s, "unchanged", k.ID)
	}
	s.Warn("%s exists, and is unchanged.", f.alias)
	k.Aliases = []string{f.alias}
	return printKey(s, k)
}

// compare describes how a key differs from the request. A property that another command can change counts only if a
// flag sets it.
func (f *keyCreateFlags) compare(
	ctx context.Context, s *cli.Session, k kms.Key, r kms.CreateKeyRequest,
) (differences []string, _ error) {
	require := func(holds bool, format string, args ...any) {
		if !holds {
			differences = append(differences, fmt.Sprintf(format, args...))
		}
	}
	algorithm := crypto.AlgorithmOf(r.KeySpec)
	require(k.State == "Enabled" || k.State == "PendingImport", "its state is %s", k.State)
	require(crypto.AlgorithmOf(k.Spec) == algorithm, "its spec is %s", k.Spec)
	require(k.Usage == cmp.Or(r.KeyUsage, algorithm.Usages()[0]), "its usage is %s", k.Usage)
	require((k.Origin == cli.OriginExternal) == (r.Origin == cli.OriginExternal), "its origin is %s", k.Origin)
	require(k.Pairing.IsLocal() == r.Local, "it has --local=%t", !r.Local)
	require(r.Description == "" || k.Description == r.Description, "its description is %q", k.Description)
	require(!f.protect || k.DeletionProtection == "Enabled", "it is not protected (see meridian key protect)")
	if f.rotation != "" {
		isSame := parseRotationInterval(k.RotationInterval) == parseRotationInterval(f.rotation)
		require(isSame && k.Rotation != "Disabled", "it does not rotate every %s (see meridian key rotate)", f.rotation)
	}
	if len(r.Tags) > 0 {
		tags, err := s.ListTags(ctx, k.ID)
		if err != nil {
			return nil, err
		}
		for _, tag := range r.Tags {
			require(slices.Contains(tags, tag), "it lacks the tag %s=%s", tag.Name, tag.Value)
		}
	}
	if r.Policy != "" {
		stored, _, errPolicy := s.KeyPolicy(ctx, k.ID)
		adopter, errAdopter := s.ARNAdopter(ctx)
		if err := cmp.Or(errPolicy, errAdopter); err != nil {
			return nil, err
		}
		isSame := cli.CanonicalJSON(adopter.Policy(stored.Text)) == cli.CanonicalJSON(adopter.Policy(r.Policy))
		require(isSame, "it has another key policy")
	}
	return differences, nil
}
