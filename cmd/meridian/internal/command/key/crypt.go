package key

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store/bounded"
)

// cipherAnswer is what the crypto actions answer, each a part of it.
type cipherAnswer struct {
	KeyId, KeyVersionId, CiphertextBlob, ExportedDataKey string
	Plaintext                                            client.Plaintext
}

// cryptView is the result of a crypto verb for programs.
type cryptView struct {
	KeyID      string           `json:"key_id"`
	Version    string           `json:"key_version_id"`
	Ciphertext string           `json:"ciphertext_blob,omitempty"`   // Base64
	Plaintext  client.Plaintext `json:"plaintext,omitempty"`         // Base64
	Exported   string           `json:"exported_data_key,omitempty"` // Base64, under a public key
	cli.Answered
}

func (a cipherAnswer) view(r client.Response) cryptView {
	return cryptView{
		KeyID: a.KeyId, Version: a.KeyVersionId, Ciphertext: a.CiphertextBlob, Plaintext: a.Plaintext, Exported: a.ExportedDataKey, Answered: cli.AnsweredBy(r),
	}
}

// NewEncryptCommand is `meridian encrypt`.
func NewEncryptCommand() *cobra.Command {
	v := &cli.Verb{}
	var data dataFlags
	var pair pairFlags
	var contexts []string
	var raw, dryRun bool
	c := &cobra.Command{
		Use:   "encrypt KEY [PLAINTEXT]",
		Short: "Encrypt a short plaintext under a key",
		Long: fmt.Sprintf(`Encrypts a short plaintext, byte for byte as it comes, from the argument, a file
or stdin, and writes the ciphertext as Base64. A region takes %d bytes unless
it is set to another number, at most %d. Larger data is encrypted with a data
key: meridian datakey.

Other users of this host can read the argument, and a shell keeps it in its
history: give a real secret on stdin or in a file.

Under an asymmetric key the ciphertext is what RSA or SM2 makes, without a word
of the key: "meridian decrypt --key KEY" opens it. RSA_2048 takes 190 bytes.`, protocol.DefaultPlaintext, protocol.MaxPlaintext),
		Example: `  meridian encrypt alias/demo hello
  meridian encrypt alias/payments < password.txt > password.enc
  meridian encrypt alias/payments --in card.json --out card.enc --context app=pay`,
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: v.CompleteKeys,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		params := map[string]string{}
		if err := cli.AddContext(params, "EncryptionContext", contexts); err != nil {
			return err
		}
		key, err := s.KeyRef(ctx, args[0])
		if err != nil {
			return err
		}
		plaintext, err := data.read(s, args[1:], "the plaintext", protocol.MaxPlaintext)
		tooLong := errors.Is(err, bounded.ErrTooLong)
		if tooLong { // for any key: the region's refusal names the limit that holds
			plaintext = make([]byte, protocol.MaxPlaintext+1)
		} else if err != nil {
			return err
		}
		encoded := client.PlaintextOf(plaintext)
		clear(plaintext)
		defer encoded.Wipe()
		params["KeyId"], params["Plaintext"] = key, encoded.Param()
		var answer cryptView
		if pair.given() {
			answer, err = pair.encrypt(ctx, s, params, dryRun)
		} else if answer, err = crypt(ctx, s, protocol.ActionEncrypt, params, dryRun); otherKindOfKey(err) {
			answer, err = pair.encryptInstead(ctx, s, params, dryRun, err)
		}
		switch {
		case tooLong:
			return errTooLong(err)
		case err != nil:
			return err
		case dryRun:
			return wouldCrypt(s, "encrypt")
		}
		return data.writeBlob(s, answer, raw)
	})
	v.AddTo(c)
	data.addTo(c)
	addContextFlag(c, &contexts)
	addRawFlag(c, &raw)
	pair.addTo(c, v, "the newest")
	cli.AddDryRun(c, &dryRun)
	return c
}

// NewDecryptCommand is `meridian decrypt`.
func NewDecryptCommand() *cobra.Command {
	v := &cli.Verb{}
	var data dataFlags
	var pair pairFlags
	var contexts []string
	var yes, dryRun bool
	c := &cobra.Command{
		Use:   "decrypt [CIPHERTEXT]",
		Short: "Decrypt a ciphertext",
		Long: `Decrypts a ciphertext, Base64 or as bytes, from the argument, a file or stdin.
It names its own key and version. The plaintext is written byte for byte; on a
terminal it is shown only after a question.

What was encrypted under an asymmetric key, here or by openssl, names no key:
--key does. Without --version each version is tried, newest first.`,
		Example: `  meridian decrypt < card.enc > card.json
  meridian decrypt --in card.enc --out card.json --context app=pay
  meridian decrypt --key alias/transport --in wrapped.bin --out key.bin`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		params := map[string]string{}
		if err := cli.AddContext(params, "EncryptionContext", contexts); err != nil {
			return err
		}
		if pair.given() && pair.key == "" {
			return cli.UsageError("--algorithm and --version are for a ciphertext of an asymmetric key, which --key names")
		}
		blob, err := data.readBlob(s, args)
		if err != nil {
			return err
		}
		params["CiphertextBlob"] = base64.StdEncoding.EncodeToString(blob)
		if !dryRun {
			if err := data.mayShow(s, yes); err != nil {
				return err
			}
		}
		var answer cryptView
		if pair.key != "" {
			answer, err = pair.decrypt(ctx, s, params, dryRun)
		} else {
			answer, err = crypt(ctx, s, protocol.ActionDecrypt, params, dryRun)
		}
		defer answer.Plaintext.Wipe()
		switch {
		case err != nil:
			return err
		case dryRun:
			return wouldCrypt(s, "decrypt")
		}
		return data.writePlaintext(s, answer, pair.key == "" && holdsText(blob))
	})
	v.AddTo(c)
	data.addTo(c)
	addContextFlag(c, &contexts)
	pair.addKeyTo(c, v)
	pair.addTo(c, v, "each, newest first")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "show the plaintext on a terminal without asking")
	cli.AddDryRun(c, &dryRun)
	return c
}

// mayShow asks before a plaintext goes to a terminal.
func (f *dataFlags) mayShow(s *cli.Session, yes bool) error {
	if f.out != "" || !cli.IsTerminal(s.Out) || yes || s.Explain {
		return nil
	}
	show, err := askTerminal(s, "Show the plaintext on this terminal?")
	if err == nil && !show {
		err = cli.Fail(cli.ExitFailed, errors.New("nothing was decrypted; --out FILE or a pipe takes the plaintext"))
	}
	return err
}

// crypt makes the crypto call of a verb, or asks whether it would succeed.
func crypt(ctx context.Context, s *cli.Session, action string, params map[string]string, dryRun bool) (cryptView, error) {
	if dryRun {
		return cryptView{}, probe(ctx, s, action, params)
	}
	var answer cipherAnswer
	resp, err := s.Call(ctx, action, params, &answer)
	return answer.view(resp), err
}

// wouldCrypt is the result of a dry run of a crypto verb.
func wouldCrypt(s *cli.Session, verb string) error {
	return s.Value(change{Done: "would " + verb}, func(w io.Writer) { fmt.Fprintf(w, "would %s; nothing was done\n", verb) })
}

// probe sends a crypto call as a dry run (API page, DryRun): the answer is always
// an error, and one code of it is success.
func probe(ctx context.Context, s *cli.Session, action string, params map[string]string) error {
	params = maps.Clone(params)
	params["DryRun"] = "true"
	if s.Explain {
		_, err := s.Call(ctx, action, params, nil)
		return err
	}
	resp, err := s.Client.Call(ctx, action, params, nil)
	clear(resp.Body)
	if refused, ok := errors.AsType[*client.Error](err); ok && refused.Code == protocol.CodeDryRunOperationError {
		return nil
	}
	if err == nil {
		return errors.New("the endpoint knows no dry run: it did the work")
	}
	return s.CallError(err, "")
}

func addRawFlag(c *cobra.Command, raw *bool) {
	c.Flags().BoolVar(raw, "raw", false, "write the ciphertext as bytes, not as Base64")
}

// askTerminal asks a question that y answers, on the terminal itself where stdin
// carries data.
func askTerminal(s *cli.Session, question string) (bool, error) {
	in := s.In
	if !cli.IsTerminal(in) {
		tty, err := os.Open("/dev/tty")
		if err != nil {
			return false, nil // nobody to ask
		}
		defer tty.Close()
		in = tty
	}
	fmt.Fprintf(s.Err, "%s [y/N] ", question)
	line, err := cli.ReadLine(in)
	return strings.EqualFold(line, "y") || strings.EqualFold(line, "yes"), err
}
