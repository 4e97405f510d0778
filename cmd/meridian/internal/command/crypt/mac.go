package crypt

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/cmd/meridian/internal/kms"
	"meridian/store/bounded"
)

// NewMACCommand returns `meridian mac` with its subcommands.
func NewMACCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "mac",
		Short: "Generate and verify HMACs",
		Example: `  meridian mac generate alias/tokens --in token --out token.mac
  meridian mac verify alias/tokens --in token --mac-file token.mac`,
	}
	v.AddTo(c)
	c.AddCommand(newMACGenerateCommand(v), newMACVerifyCommand(v))
	return c
}

func newMACGenerateCommand(v *cli.APICommand) *cobra.Command {
	var data dataFlags
	var raw, dryRun bool
	c := &cobra.Command{
		Use:   "generate KEY",
		Short: "Compute the HMAC of a message",
		Long: `Sends a message of 1 to 4096 bytes from a file or stdin, and writes its HMAC as
Base64. The key's spec, such as HMAC_256, selects the hash.`,
		Example: `  meridian mac generate alias/tokens --in token --out token.mac`,
		PreRunE: dataio.FileCheck{}.Run,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, keyArg string) error {
		request, err := data.macRequest(ctx, s, keyArg)
		if err != nil {
			return err
		}
		defer request.Message.Wipe()
		request.DryRun = dryRun
		mac, err := s.GenerateMac(ctx, request)
		switch {
		case err != nil:
			return err
		case dryRun:
			return printCryptoDryRun(s, "generate a MAC")
		case s.IsHuman():
			return writeEncoded(data.Out, s, mac.Value, raw)
		}
		return data.WriteResult(s, mac, nil)
	})
	cli.FailOverToPartner(c)
	data.addTo(c)
	c.Flags().BoolVar(&raw, "raw", false, "write the MAC as binary instead of Base64")
	cli.AddDryRun(c, &dryRun)
	return c
}

func newMACVerifyCommand(v *cli.APICommand) *cobra.Command {
	var data dataFlags
	var macFile string
	c := &cobra.Command{
		Use:   "verify KEY",
		Short: "Verify the HMAC of a message",
		Long: `Verifies the HMAC (Base64, hex or binary) of a message from a file or stdin.

The exit code is 0 if the MAC is valid and 6 if it is not.`,
		Example: `  meridian mac verify alias/tokens --in token --mac-file token.mac`,
		PreRunE: dataio.FileCheck{}.Run,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, keyArg string) error {
		mac, err := macFlag.read(s.In, macFile)
		if err != nil {
			return err
		}
		request, err := data.macRequest(ctx, s, keyArg)
		if err != nil {
			return err
		}
		defer request.Message.Wipe()
		result, err := s.VerifyMac(ctx, request, base64.StdEncoding.EncodeToString(mac))
		if err != nil {
			return err
		}
		err = s.Value(result, func(w io.Writer) {
			if result.Valid && !s.Quiet {
				fmt.Fprintf(w, "the MAC is valid: %s by key %s\n", result.Algorithm, result.KeyID)
			}
		})
		if err != nil || result.Valid {
			return err
		}
		return macFlag.rejectedError(mac, fmt.Sprintf("key %s did not generate it for this message", result.KeyID))
	})
	cli.FailOverToPartner(c)
	data.AddInFlag(c)
	c.Flags().StringVar(&macFile, "mac-file", "", "`FILE` with the MAC (- for stdin)")
	cli.OnlyOnce(c, "mac-file")
	return c
}

// macRequest resolves a KEY argument and reads the message. The caller wipes the request's Message.
func (f *dataFlags) macRequest(ctx context.Context, s *cli.Session, keyArg string) (kms.MACRequest, error) {
	key, err := s.KeyRef(ctx, keyArg)
	if err != nil {
		return kms.MACRequest{}, err
	}
	message, err := f.read(s, nil, "the message", protocol.MaxMessageBytes)
	if err != nil {
		return kms.MACRequest{}, err
	}
	defer clear(message)
	err = f.checkMessageIsKept(func(path string) bool {
		stored, err := bounded.ReadFile(path, len(message))
		defer clear(stored)
		return err == nil && bytes.Equal(stored, message) // a longer or unreadable file is not the message
	})
	if err != nil {
		return kms.MACRequest{}, err
	}
	return kms.MACRequest{KeyID: key, Message: client.PlaintextOf(message)}, nil
}
