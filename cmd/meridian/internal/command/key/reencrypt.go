package key

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
)

// reencryptFlags are the flags of `meridian reencrypt`.
type reencryptFlags struct {
	data        dataFlags
	contexts    []string
	toContexts  []string
	dropContext bool
	pair        pairFlags // the source, where that is an asymmetric key
	toRegion    string
	raw, dryRun bool
}

// NewReencryptCommand is `meridian reencrypt`.
func NewReencryptCommand() *cobra.Command {
	v := &cli.Verb{}
	var f reencryptFlags
	c := &cobra.Command{
		Use:   "reencrypt KEY [CIPHERTEXT]",
		Short: "Encrypt a ciphertext again under another key, or in another region",
		Long: `Encrypts what is in a ciphertext again under KEY. Within a region the plaintext
never leaves the service. The encryption context stays the same, unless
--to-context or --drop-context says otherwise.

A ciphertext that was made under an asymmetric key, as "meridian datakey export"
does, names no key: --from-key does.

With --to-region the ciphertext is decrypted in the region that it is from and
encrypted in the other one, under its key KEY: the plaintext passes through
this process, and never touches a disk. The regions are this host's and those
that it trusts, or those of --regions FILE or of the running dev instance.`,
		Example: `  meridian reencrypt alias/new --in old.enc --out new.enc --context app=pay
  meridian reencrypt alias/pay --from-key alias/transport --in key.sh --out key.enc
  meridian reencrypt alias/pay --to-region sh-prod < hz.enc > sh.enc`,
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: v.CompleteKeys,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		if f.dropContext && len(f.toContexts) > 0 {
			return cli.UsageError("--to-context and --drop-context exclude each other")
		}
		if err := f.checkPair(); err != nil {
			return err
		}
		blob, err := f.data.readBlob(s, args[1:])
		if err != nil {
			return err
		}
		if f.toRegion != "" {
			return f.across(ctx, v, s, args[0], blob)
		}
		return f.within(ctx, s, args[0], blob)
	})
	v.AddTo(c)
	f.data.addTo(c)
	addContextFlag(c, &f.contexts)
	addRawFlag(c, &f.raw)
	cli.AddDryRun(c, &f.dryRun)
	fl := c.Flags()
	fl.StringArrayVar(&f.toContexts, "to-context", nil, "encryption context of the new ciphertext, `NAME=VALUE` (default: the old one)")
	fl.BoolVar(&f.dropContext, "drop-context", false, "give the new ciphertext no encryption context")
	fl.StringVar(&f.toRegion, "to-region", "", "`ID` of another region to encrypt in")
	fl.StringVar(&f.pair.key, "from-key", "", "the asymmetric `KEY` that it was encrypted under")
	fl.StringVar(&f.pair.version, "from-version", "", "`ID` of the version of that key (default: each, newest first)")
	encrypting.addAlgorithmFlag(c, "from-algorithm", &f.pair.algorithm)
	_ = c.RegisterFlagCompletionFunc("from-key", v.CompleteKeyFlag) // the flag is there
	return c
}

// checkPair refuses flags about an asymmetric source that do not fit.
func (f *reencryptFlags) checkPair() error {
	switch {
	case f.pair.key == "" && f.pair.given():
		return cli.UsageError("--from-version and --from-algorithm need --from-key KEY")
	case f.pair.key != "" && f.toRegion != "":
		return cli.UsageError("--from-key is of the region that encrypts again; leave out --to-region, and name the region by --region")
	case f.pair.key != "" && (len(f.contexts) > 0 || f.dropContext):
		return cli.UsageError("what an asymmetric key encrypted has no context; --to-context gives the new ciphertext one")
	}
	_, err := chooseName("--from-algorithm", f.pair.algorithm, encrypting.allSchemes())
	return err
}

// newContext is the pairs of the new ciphertext.
func (f *reencryptFlags) newContext() []string {
	switch {
	case f.dropContext:
		return nil
	case len(f.toContexts) > 0:
		return f.toContexts
	}
	return f.contexts
}

// within lets the region do it.
func (f *reencryptFlags) within(ctx context.Context, s *cli.Session, ref string, blob []byte) error {
	key, err := s.KeyRef(ctx, ref)
	if err != nil {
		return err
	}
	params := map[string]string{"CiphertextBlob": base64.StdEncoding.EncodeToString(blob), "DestinationKeyId": key}
	if err := errors.Join(cli.AddContext(params, "SourceEncryptionContext", f.contexts),
		cli.AddContext(params, "DestinationEncryptionContext", f.newContext())); err != nil {
		return err
	}
	var answer cryptView
	if f.pair.key != "" {
		answer, err = f.fromPair(ctx, s, params)
	} else {
		answer, err = crypt(ctx, s, protocol.ActionReEncrypt, params, f.dryRun)
	}
	switch {
	case err != nil:
		return err
	case f.dryRun:
		return wouldCrypt(s, "encrypt it again")
	}
	return f.data.writeBlob(s, answer, f.raw)
}

// fromPair encrypts again what was encrypted under an asymmetric key.
func (f *reencryptFlags) fromPair(ctx context.Context, s *cli.Session, params map[string]string) (cryptView, error) {
	return f.pair.open(ctx, s, func(key, version, scheme string) (cryptView, error) {
		params["SourceKeyId"], params["SourceKeyVersionId"], params["SourceEncryptionAlgorithm"] = key, version, scheme
		return crypt(ctx, s, protocol.ActionReEncrypt, params, f.dryRun)
	})
}

// across decrypts in one region and encrypts in the other.
func (f *reencryptFlags) across(ctx context.Context, v *cli.Verb, s *cli.Session, ref string, blob []byte) error {
	from, to, err := f.regions(ctx, v, s, blob)
	if err != nil {
		return err
	}
	defer from.Client.Close()
	defer to.Client.Close()
	open := map[string]string{"CiphertextBlob": base64.StdEncoding.EncodeToString(blob)}
	seal := map[string]string{}
	if err := errors.Join(cli.AddContext(open, "EncryptionContext", f.contexts), cli.AddContext(seal, "EncryptionContext", f.newContext())); err != nil {
		return err
	}
	if s.Explain {
		return explainAcross(ctx, from, to, ref, open, seal)
	}
	// The destination first: no plaintext is taken out that cannot be put in.
	seal["KeyId"], err = to.KeyRef(ctx, ref)
	if err != nil {
		return err
	}
	seal["Plaintext"] = "AA=="
	if err := probe(ctx, to, protocol.ActionEncrypt, seal); err != nil {
		return cli.FailAfter(err, "destination %s: ", f.toRegion)
	}
	if f.dryRun {
		if err := probe(ctx, from, protocol.ActionDecrypt, open); err != nil {
			return cli.FailAfter(err, "source: ")
		}
		return s.Value(change{Done: "would encrypt it again in " + f.toRegion}, func(w io.Writer) {
			fmt.Fprintf(w, "would encrypt it again in %s; nothing was done\n", f.toRegion)
		})
	}
	var opened, sealed cipherAnswer
	if _, err := from.Call(ctx, protocol.ActionDecrypt, open, &opened); err != nil {
		return cli.FailAfter(err, "source: ")
	}
	defer opened.Plaintext.Wipe()
	seal["Plaintext"] = opened.Plaintext.Param()
	resp, err := to.Call(ctx, protocol.ActionEncrypt, seal, &sealed)
	if err != nil {
		return cli.FailAfter(err, "destination %s: ", f.toRegion)
	}
	return f.data.writeBlob(s, sealed.view(resp), f.raw)
}

// explainAcross prints what across sends, without its dry runs.
func explainAcross(ctx context.Context, from, to *cli.Session, ref string, open, seal map[string]string) (err error) {
	if _, err := from.Send(ctx, protocol.ActionDecrypt, open, nil); err != nil {
		return err
	}
	seal["KeyId"], err = to.KeyRef(ctx, ref)
	if err != nil {
		return err
	}
	seal["Plaintext"] = cli.Told("Plaintext", protocol.ActionDecrypt)
	_, err = to.Call(ctx, protocol.ActionEncrypt, seal, nil)
	return err
}

// regions opens sessions with both regions. The source is the region that the
// flags name, else the one that the ciphertext names.
func (f *reencryptFlags) regions(ctx context.Context, v *cli.Verb, s *cli.Session, blob []byte) (from, to *cli.Session, err error) {
	id := "" // the one that the flags name
	if b, err := crypto.ParseBlob(blob); err == nil && v.Flags.Region == "" && len(v.Flags.Endpoints) == 0 {
		id = b.Region
	}
	if s.Target.File != nil {
		return f.regionsOfFile(ctx, v, s, id)
	}
	targets, err := s.Reach(ctx, id, f.toRegion)
	if err != nil {
		return nil, nil, err
	}
	if v.Flags.Region != "" {
		targets[0] = s.Target
	}
	from, err = s.With(targets[0])
	if err == nil {
		to, err = s.With(targets[1])
	}
	return from, to, err
}

func (f *reencryptFlags) regionsOfFile(ctx context.Context, v *cli.Verb, s *cli.Session, id string) (from, to *cli.Session, err error) {
	file := s.Target.File
	var source *cli.ReadyRegion // nil: the one that the flags name
	if id != "" {
		source, _ = cli.PickRegion(file, id, "")
	}
	if source != nil {
		from, err = v.InRegion(ctx, s, source)
	} else {
		from, err = s.With(s.Target)
	}
	if err != nil {
		return nil, nil, err
	}
	to, err = v.Other(ctx, s, f.toRegion)
	if err != nil {
		from.Client.Close()
	}
	return from, to, err
}
