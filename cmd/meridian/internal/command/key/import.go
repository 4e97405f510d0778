package key

import (
	"context"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
)

// importFlags are the flags of `meridian key import`.
type importFlags struct {
	material       materialFlags
	wrapping       string
	expires        string
	parametersOnly string // folder
	wrapped, token string // files
	dryRun         bool
}

func newKeyImportCommand(v *cli.Verb) *cobra.Command {
	var f importFlags
	c := &cobra.Command{
		Use:   "import KEY",
		Short: "Give a key material of your own",
		Long: `Imports material into a key that was made by "meridian key create --origin
external": 32 bytes for Aliyun_AES_256, 16 for Aliyun_SM4. It is encrypted here
under a public key that the region makes for this import, and never printed or
stored. A key takes the same material again, as after delete-material or when it
expired, and no other.

To have an HSM or openssl encrypt it, in three steps:

  meridian key import KEY --parameters-only DIR
  openssl pkeyutl -encrypt -pubin -inkey DIR/public-key.pem -in material -out wrapped \
    -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha256 -pkeyopt rsa_mgf1_md:sha256
  meridian key import KEY --wrapped wrapped --import-token DIR/import-token

The first one writes the public key and a token, good for one import within 24
hours. --wrapping oaep-sha1 there goes with -pkeyopt rsa_padding_mode:oaep
-pkeyopt rsa_oaep_md:sha1 -pkeyopt rsa_mgf1_md:sha1, and pkcs1 with -pkeyopt
rsa_padding_mode:pkcs1.`,
		Example: `  meridian key import alias/own --in material.bin
  openssl rand -hex 32 | meridian key import alias/own --format hex --expires 365d`,
	}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		request, err := f.check(time.Now())
		if err != nil {
			return err
		}
		switch {
		case f.parametersOnly != "":
			return f.writeParameters(ctx, s, key, request)
		case f.wrapped != "":
			return f.importWrapped(ctx, s, key, request)
		}
		return f.importMaterial(ctx, s, key, request)
	})
	f.material.addTo(c)
	fl := c.Flags()
	fl.StringVar(&f.wrapping, "wrapping", "oaep-sha256", "`ALGORITHM` that encrypts it on its way: oaep-sha256, oaep-sha1 or pkcs1")
	fl.StringVar(&f.expires, "expires", "", "have the material expire: `WHEN` is a date (2027-12-31), a time (RFC 3339) or from now (365d, 12h)")
	fl.StringVar(&f.parametersOnly, "parameters-only", "", "import nothing; write public-key.pem and import-token into this `DIR`")
	fl.StringVar(&f.wrapped, "wrapped", "", "import this `FILE`, material that was encrypted elsewhere")
	fl.StringVar(&f.token, "import-token", "", "`FILE` with the token that goes with it")
	cli.CompleteFlag(c, "wrapping", typedWords(wrappingWords))
	_ = c.MarkFlagDirname("parameters-only") // the flag is there
	cli.AddDryRun(c, &f.dryRun)
	return c
}

// importRequest is what the flags of an import come to.
type importRequest struct {
	scheme  crypto.EncryptionScheme
	expires time.Time // zero: never
}

// check refuses flags that do not go together.
func (f *importFlags) check(now time.Time) (r importRequest, err error) {
	scheme, err := choose("--wrapping", f.wrapping, wrappingWords)
	if err != nil {
		return r, err
	}
	r.scheme = crypto.EncryptionScheme(scheme)
	switch {
	case f.parametersOnly != "" && (f.wrapped != "" || f.token != "" || f.material.in != ""):
		return r, cli.UsageError("--parameters-only imports nothing; leave out --in, --wrapped and --import-token")
	case f.parametersOnly != "" && f.expires != "":
		return r, cli.UsageError("--expires belongs to the import itself, not to --parameters-only")
	case (f.wrapped != "") != (f.token != ""):
		return r, cli.UsageError("--wrapped FILE and --import-token FILE go together")
	case f.wrapped != "" && f.material.in != "":
		return r, cli.UsageError("--in and --wrapped exclude each other")
	case f.expires == "":
		return r, nil
	}
	r.expires, err = parseExpiry(f.expires, now)
	return r, err
}

// parseExpiry reads a date, which ends in UTC, a time, or a duration from now on.
func parseExpiry(text string, now time.Time) (time.Time, error) {
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		at, err = time.Parse(time.DateOnly, text)
		if err == nil {
			at = at.AddDate(0, 0, 1).Add(-time.Second) // the whole day counts
		}
	}
	if days, ok := strings.CutSuffix(text, "d"); err != nil && ok {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 16)
		if err == nil {
			at = now.AddDate(0, 0, int(n))
		}
	}
	if err != nil {
		var d time.Duration
		d, err = time.ParseDuration(text)
		if err == nil {
			at = now.Add(d)
		}
	}
	switch {
	case err != nil:
		return at, cli.UsageError("--expires %q: want a date such as 2027-12-31, a time such as 2027-12-31T12:00:00Z, or 365d or 12h from now", text)
	case !at.After(now):
		return at, cli.UsageError("--expires %q is not in the future", text)
	}
	return at, nil
}

// importMaterial wraps material here and imports it.
func (f *importFlags) importMaterial(ctx context.Context, s *cli.Session, ref string, r importRequest) error {
	k, err := importable(ctx, s, ref)
	if err != nil {
		return err
	}
	if s.Explain {
		if _, err := askImportParameters(ctx, s, k.ID, r.scheme); err != nil {
			return err
		}
		return importInto(ctx, s, k, cli.Told("EncryptedKeyMaterial", "the material under PublicKey"), cli.Told("ImportToken", protocol.ActionGetParametersForImport), r)
	}
	material, err := f.material.read(s, k.Spec)
	if err != nil {
		return err
	}
	defer material.Wipe()
	if f.dryRun {
		return wouldDo(s, "import material into", "key "+k.ID, "")
	}
	p, err := askImportParameters(ctx, s, k.ID, r.scheme)
	if err != nil {
		return err
	}
	wrapped, err := p.wrap(material)
	if err != nil {
		return err
	}
	return importInto(ctx, s, k, base64.StdEncoding.EncodeToString(wrapped), p.ImportToken, r)
}

// importWrapped imports material that was wrapped elsewhere.
func (f *importFlags) importWrapped(ctx context.Context, s *cli.Session, ref string, r importRequest) error {
	wrapped, err := readWrapped(f.wrapped)
	if err != nil {
		return err
	}
	token, err := readToken(f.token)
	if err != nil {
		return err
	}
	k, err := importable(ctx, s, ref)
	if err != nil {
		return err
	}
	if f.dryRun && !s.Explain {
		return wouldDo(s, "import material into", "key "+k.ID, "")
	}
	return importInto(ctx, s, k, base64.StdEncoding.EncodeToString(wrapped), token, r)
}

// importable describes a key and refuses one that takes no material.
func importable(ctx context.Context, s *cli.Session, text string) (cli.Key, error) {
	_, k, err := s.Find(ctx, text)
	if err != nil || s.Explain {
		return k, err
	}
	if k.Origin != cli.OriginExternal {
		return k, cli.Fail(cli.ExitFailed, fmt.Errorf("key %s makes its own material; material is imported into keys made by meridian key create --origin external", k.ID))
	}
	return k, cli.RefuseStates(k, "import", "PendingDeletion")
}

// importInto sends material that is wrapped, Base64.
func importInto(ctx context.Context, s *cli.Session, k cli.Key, wrapped, token string, r importRequest) error {
	params := map[string]string{"KeyId": k.ID, "EncryptedKeyMaterial": wrapped, "ImportToken": token}
	result := change{Done: "imported", Key: k.ID}
	text := fmt.Sprintf("key %s has its material", k.ID)
	if !r.expires.IsZero() {
		params["KeyMaterialExpireUnix"] = strconv.FormatInt(r.expires.Unix(), 10)
		result.Expires = r.expires.UTC().Format("2006-01-02T15:04:05Z")
		text += ", until " + result.Expires
	}
	return carryOut(ctx, s, protocol.ActionImportKeyMaterial, params, result, text)
}

func newKeyDeleteMaterialCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:   "delete-material KEY",
		Short: "Destroy the imported material of a key",
		Long: `The key stays, without material: what is encrypted under it opens again only once
the same material is imported again.

No call can use the material any more. On the disks it stays, wrapped under the
region's keyring and so the root key, in old log entries, snapshots, free pages
of the state file and backups until these are written over.`,
	}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		return takeKeyAway(ctx, s, &f, key, takeAway{
			verb: "delete the material of", action: protocol.ActionDeleteKeyMaterial, done: "without material", state: "PendingImport", typed: "destroy its material",
			lines: []string{"  destroyed", "for every call, on every node, when this command returns",
				"  on disk", "wrapped still, in logs, snapshots, free pages and copies of the data, until written over",
				"  again", "meridian key import, with the same material; without it, all that is encrypted under the key is lost"},
			check: imported,
		})
	})
	f.AddTo(c)
	return c
}

// imported refuses a key whose material was not imported.
func imported(k cli.Key) error {
	if k.Origin != cli.OriginExternal {
		return cli.Fail(cli.ExitFailed, fmt.Errorf("key %s made its own material, which goes with the key: meridian key delete %s", k.ID, k.ID))
	}
	return nil
}
