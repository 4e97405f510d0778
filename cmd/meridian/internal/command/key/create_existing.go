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

// compare describes how a key differs from the request and the flags.
func (f *keyCreateFlags) compare(
	ctx context.Context, s *cli.Session, k kms.Key, r kms.CreateKeyRequest,
) (d keyDifferences, err error) {
	if len(r.Tags) > 0 {
		k.Tags, err = s.ListTags(ctx, k.ID)
		if err != nil {
			return nil, err
		}
	}
	r.KeyUsage = cmp.Or(r.KeyUsage, crypto.AlgorithmOf(r.KeySpec).Usages()[0])
	d.require(k.State == "Enabled" || k.State == "PendingImport", "its state is %s", k.State)
	d.compare(k, r, f.protect)
	if r.Policy != "" {
		stored, _, errPolicy := s.KeyPolicy(ctx, k.ID)
		adopter, errAdopter := s.ARNAdopter(ctx)
		if err := cmp.Or(errPolicy, errAdopter); err != nil {
			return nil, err
		}
		isSame := cli.CanonicalJSON(adopter.Policy(stored.Text)) == cli.CanonicalJSON(adopter.Policy(r.Policy))
		d.require(isSame, "it has another key policy")
	}
	return d, nil
}

// keyDifferences describes how an existing key differs from the wanted one.
type keyDifferences []string

func (d *keyDifferences) require(holds bool, format string, args ...any) {
	if !holds {
		*d = append(*d, fmt.Sprintf(format, args...))
	}
}

// compare covers all of a request but its policy. A property that another command can change counts only if r sets it.
func (d *keyDifferences) compare(k kms.Key, r kms.CreateKeyRequest, protect bool) {
	d.require(crypto.AlgorithmOf(k.Spec) == crypto.AlgorithmOf(r.KeySpec), "its spec is %s, not %s", k.Spec, r.KeySpec)
	d.require(k.Usage == r.KeyUsage, "its usage is %s", k.Usage)
	d.require((k.Origin == cli.OriginExternal) == (r.Origin == cli.OriginExternal), "its origin is %s", k.Origin)
	d.require(k.Pairing.IsLocal() == r.Local, "it has --local=%t", !r.Local)
	d.require(r.Description == "" || k.Description == r.Description, "its description is %q", k.Description)
	d.require(!protect || k.DeletionProtection == "Enabled", "it is not protected (see meridian key protect)")
	if every := r.RotationInterval; every != "" {
		isSame := parseRotationInterval(k.RotationInterval) == parseRotationInterval(every)
		d.require(isSame && k.Rotation != "Disabled", "it does not rotate every %s (see meridian key rotate)", every)
	}
	for _, tag := range r.Tags {
		d.require(slices.Contains(k.Tags, tag), "it lacks the tag %s=%s", tag.Name, tag.Value)
	}
}
