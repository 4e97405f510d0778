package key

import (
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
	"meridian/store/typo"
)

// keyCreateFlags are the flags of `meridian key create`.
type keyCreateFlags struct {
	description, alias, spec, usage, origin, rotation, policy string
	tags                                                      []string
	lint                                                      cli.LintFlags
	protect, dryRun                                           bool
}

func newKeyCreateCommand(v *cli.APICommand) *cobra.Command {
	var f keyCreateFlags
	c := &cobra.Command{
		Use:   "create",
		Short: "Create a key",
		Long: `Creates a key and, unless its material will be imported, its first version.

A key with origin external has no material until you run "meridian key import".
Each rotation adds a new key version; older versions can still decrypt.`,
		Args: cli.NoArgs,
		Example: `  meridian key create --description payments --alias alias/payments
  meridian key create --spec EC_P256 --alias alias/releases --tag team=build --protect
  meridian key create --alias alias/own --origin external`,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		params, err := f.params(s)
		if err != nil {
			return err
		}
		if err := checkAliasUnused(ctx, s, f.alias, f.dryRun); err != nil {
			return err
		}
		if f.policy != "" {
			if err := f.lint.Check(ctx, s, cli.PolicyDocument{Text: params["Policy"]}); err != nil {
				return err
			}
		}
		if f.dryRun && !s.Explain {
			return printDryRun(s, "create", "a key of spec "+params["KeySpec"], f.alias)
		}
		k, err := f.create(ctx, s, params)
		if err != nil {
			return err
		}
		return printKey(s, k)
	})
	f.addTo(c)
	return c
}

func (f *keyCreateFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.description, "description", "", "`TEXT` that describes the key's purpose")
	cli.AllowEmpty(c, "description")
	fl.StringVar(&f.alias, "alias", "", "also create this alias for the key (`alias/NAME`)")
	cli.OnlyOnce(c, "alias")
	fl.StringVar(&f.spec, "spec", "Aliyun_AES_256", "`SPEC` of the key: "+typo.OrList(crypto.KeySpecs()))
	fl.StringVar(&f.usage, "usage", "",
		"key `USAGE`: encrypt or sign (default: encrypt if the spec supports it, otherwise sign)")
	fl.StringVar(&f.origin, "origin", "kms", "`ORIGIN` of the key material: kms (generated) or external (imported)")
	fl.StringVar(&f.rotation, "rotate-every", "", "`TIME` between automatic rotations, 7d to 730d")
	fl.StringArrayVar(&f.tags, "tag", nil, "add a tag, as `NAME=VALUE` (repeatable)")
	fl.StringVar(&f.policy, "policy", "", "read the key policy from this JSON `FILE` (- for stdin)")
	fl.BoolVar(&f.protect, "protect", false, "enable deletion protection")
	cli.CompleteFlag(c, "spec", crypto.KeySpecs())
	cli.CompleteFlag(c, "usage", flagValues(usageChoices))
	cli.CompleteFlag(c, "origin", flagValues(originChoices))
	cli.CompleteFlag(c, "rotate-every", suggestedRotationIntervals)
	cli.AddDryRun(c, &f.dryRun)
	f.lint.AddTo(c)
}

// params validates the flags and returns the parameters of CreateKey. It also normalizes f.alias and reads the file
// that --policy names.
func (f *keyCreateFlags) params(s *cli.Session) (map[string]string, error) {
	var err error
	if f.alias != "" {
		if !cli.IsAliasRef(f.alias) {
			return nil, clierr.UsageError("--alias %q: expected alias/NAME", f.alias)
		}
		f.alias, err = parseAliasName(f.alias)
		if err != nil {
			return nil, err
		}
	}
	params := map[string]string{"Description": f.description}
	params["KeySpec"], err = parseAPIName("--spec", f.spec, crypto.KeySpecs())
	if err != nil {
		return nil, err
	}
	usage, err := parseChoice("--usage", f.usage, usageChoices)
	if err != nil {
		return nil, err
	}
	origin, err := parseChoice("--origin", f.origin, originChoices)
	if err != nil {
		return nil, err
	}
	if usage != "" {
		params["KeyUsage"] = usage
	}
	if origin == cli.OriginExternal {
		params["Origin"] = origin
	}
	if f.rotation != "" {
		params["EnableAutomaticRotation"] = "true"
		params["RotationInterval"] = f.rotation
	}
	if err := f.checkKeySpec(params); err != nil {
		return nil, err
	}
	if len(f.tags) > 0 {
		tags, err := parseTags(f.tags)
		if err != nil {
			return nil, err
		}
		params["Tags"] = tagsParam(tags)
	}
	if f.policy != "" {
		file := dataFlags{in: f.policy}
		params["Policy"], err = file.readPolicy(s)
		if err != nil {
			return nil, err
		}
	}
	return params, nil
}

// checkKeySpec rejects combinations of spec, usage, origin and rotation that no key can have. The check is local so
// that a dry run fails too.
func (f *keyCreateFlags) checkKeySpec(params map[string]string) error {
	spec := params["KeySpec"]
	algorithm := crypto.AlgorithmOf(spec)
	switch usage := params["KeyUsage"]; {
	case usage != "" && !slices.Contains(algorithm.Usages(), usage):
		return clierr.UsageError("--usage %s: keys of spec %s do not support this usage", f.usage, spec)
	case params["Origin"] == cli.OriginExternal && !algorithm.CanImport():
		return clierr.UsageError(
			"--origin external: keys of spec %s cannot be imported; only Aliyun_AES_256 and Aliyun_SM4 keys can", spec,
		)
	case f.rotation == "":
		return nil
	case params["Origin"] == cli.OriginExternal:
		return clierr.UsageError(
			"--rotate-every: a key with origin external cannot be rotated; import a new key instead")
	case !algorithm.CanAutoRotate():
		return clierr.UsageError(
			"--rotate-every: keys of spec %s do not support automatic rotation; "+
				"use meridian key rotate to create a version", spec,
		)
	}
	return checkRotationInterval("--rotate-every", f.rotation)
}

// create creates the key and then, if the flags ask for them, creates its alias and enables deletion protection. The
// key may exist despite an error: a failed alias is left to undoCreate, and a failed protection leaves the key
// unprotected.
func (f *keyCreateFlags) create(ctx context.Context, s *cli.Session, params map[string]string) (cli.Key, error) {
	var body struct{ KeyMetadata cli.KeyMetadata }
	resp, err := s.Send(ctx, protocol.ActionCreateKey, params, &body)
	if err != nil {
		return cli.Key{}, err
	}
	k := body.KeyMetadata.View(resp)
	if s.Explain {
		k.ID = cli.Placeholder("KeyId", protocol.ActionCreateKey)
	}
	if f.alias != "" {
		aliasParams := map[string]string{"AliasName": f.alias, "KeyId": k.ID}
		resp, err := s.Send(ctx, protocol.ActionCreateAlias, aliasParams, nil)
		if err != nil {
			return k, undoCreate(ctx, s, k.ID, f.alias, err)
		}
		k.Aliases = append(k.Aliases, f.alias)
		k.Index = resp.Index
	}
	if f.protect {
		protectParams := map[string]string{"KeyId": k.ID, "EnableDeletionProtection": "true"}
		resp, err := s.Send(ctx, protocol.ActionSetDeletionProtection, protectParams, nil)
		if err != nil {
			return k, clierr.Wrap(err,
				"key %s was created, but deletion protection may not be enabled (run meridian key protect %s): ",
				k.ID, k.ID,
			)
		}
		k.DeletionProtection = "Enabled"
		k.Index = resp.Index
	}
	return k, nil
}

// printKey prints all fields of a key, or only its id in table format under --quiet. Under --explain-api it prints
// nothing and returns cli.ErrExplained.
func printKey(s *cli.Session, k cli.Key) error {
	if s.Explain {
		return cli.ErrExplained
	}
	return s.Value(k, func(w io.Writer) {
		if s.Quiet {
			_, _ = io.WriteString(w, k.ID+"\n") // w is an in-memory buffer
			return
		}
		k.Write(w)
	})
}

// jsonParam encodes a slice of strings, or of structs of strings, as a JSON request parameter.
func jsonParam(v any) string {
	text, _ := json.Marshal(v) // cannot fail for these types
	return string(text)
}
