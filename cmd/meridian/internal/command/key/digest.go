package key

import (
	"bytes"
	"cmp"
	"context"
	stdcrypto "crypto"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/store/textfile"
)

// messageFlags select the input of sign and verify: either a message, which is hashed locally, or its digest.
type messageFlags struct{ in, digest, digestFile string }

func (f *messageFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.in, "in", "", "read the message from this `FILE` (default or -: stdin)")
	cli.OnlyOnce(c, "in")
	fl.StringVar(&f.digest, "digest", "", "digest of the message in `HEX` or Base64, instead of the message itself")
	fl.StringVar(&f.digestFile, "digest-file", "",
		"`FILE` with the digest of the message: 32 bytes, Base64, or hex as written by sha256sum")
}

// readsStdin reports whether the message is read from stdin.
func (f *messageFlags) readsStdin() bool {
	return f.digest == "" && f.digestFile == "" && (f.in == "" || f.in == "-")
}

// explicitDigest returns the digest from --digest or --digest-file, or nil if neither flag is set. It reads the file on
// every call, and fails if more than one of --in, --digest and --digest-file is set.
func (f *messageFlags) explicitDigest() ([]byte, error) {
	switch {
	case f.in != "" && (f.digest != "" || f.digestFile != ""), f.digest != "" && f.digestFile != "":
		return nil, clierr.UsageError("use only one of --in, --digest and --digest-file")
	case f.digest != "":
		return parseDigest("--digest", []byte(f.digest))
	case f.digestFile != "":
		data, err := readSmallFile("--digest-file", f.digestFile)
		if err != nil {
			return nil, err
		}
		// Hex digits are never a raw digest: an MD5 digest in hex has the length of a raw SHA-256 digest.
		if slices.Contains(crypto.DigestLengths(), len(data)) && !isHex(data) {
			return data, nil
		}
		text, err := textfile.Normalize(data)
		if err != nil {
			return nil, clierr.UsageError("--digest-file: %s %w", f.digestFile, err)
		}
		first, _, _ := bytes.Cut(bytes.TrimSpace(textfile.StripCertutil(text)), []byte(" "))
		return parseDigest("--digest-file", first)
	}
	return nil, nil
}

func isHex(text []byte) bool {
	_, err := hex.DecodeString(string(text))
	return err == nil
}

// parseDigest decodes a digest in hex or Base64, which may be in lines, and checks its length. flag names its source in
// errors.
func parseDigest(flag string, text []byte) ([]byte, error) {
	digits := strings.Join(strings.Fields(string(text)), "")
	decode := hex.DecodeString
	lengths := crypto.DigestLengths()
	if strings.HasSuffix(digits, "=") || !isHex([]byte(digits)) && slices.Contains(lengths, len(digits)*3/4) {
		decode = base64.StdEncoding.Strict().DecodeString
	}
	digest, err := decode(digits)
	switch want := strings.ReplaceAll(strings.Trim(fmt.Sprint(lengths), "[]"), " ", " or "); {
	case err != nil:
		return nil, clierr.UsageError("%s: expected a digest of %s bytes in hex or Base64", flag, want)
	case !slices.Contains(lengths, len(digest)):
		return nil, clierr.UsageError(
			"%s: the digest is %d bytes, but all supported algorithms need %s", flag, len(digest), want)
	}
	return digest, nil
}

// hashMessage streams the message, which may have any length, into all the hashes.
func (f *messageFlags) hashMessage(s *cli.Session, hashes ...hash.Hash) error {
	input, err := openInput(s, f.in, "the message")
	if err != nil {
		return err
	}
	defer input.Close()
	var all []io.Writer
	for _, h := range hashes {
		all = append(all, h)
	}
	buffer := make([]byte, 32<<10)
	defer clear(buffer)
	// Hide the file's WriteTo method, which would copy through a buffer that is not wiped.
	_, err = io.CopyBuffer(io.MultiWriter(all...), struct{ io.Reader }{input}, buffer)
	return err
}

// digests returns the digest to sign or verify for each of the key versions, in the same order. A digest from --digest
// or --digest-file is repeated for every version. Otherwise digests reads and hashes the message. For SM2DSA it also
// fetches and hashes each version's public key, so those digests differ, and are nil under --explain-api.
func (f *messageFlags) digests(
	ctx context.Context,
	s *cli.Session,
	key, scheme string,
	versions []string,
) ([][]byte, error) {
	explicit, err := f.explicitDigest()
	if err != nil || explicit != nil {
		return slices.Repeat([][]byte{explicit}, len(versions)), err
	}
	if scheme != string(crypto.SM2DSA) {
		h := cmp.Or(crypto.SignatureScheme(scheme).Hash(), stdcrypto.SHA256).New() // --explain-api may lack a scheme
		err := f.hashMessage(s, h)
		return slices.Repeat([][]byte{h.Sum(nil)}, len(versions)), err
	}
	hashes := make([]hash.Hash, len(versions))
	for i, version := range versions {
		hashes[i], err = newSM2Hash(ctx, s, key, version)
		if err != nil {
			return nil, err
		}
	}
	if s.Explain {
		return make([][]byte, len(versions)), nil // unknown without the public key
	}
	all := make([][]byte, len(versions))
	err = f.hashMessage(s, hashes...)
	for i, h := range hashes {
		all[i] = h.Sum(nil)
	}
	return all, err
}

// newSM2Hash fetches the public key of an SM2 key version and returns the message hash for its signatures. It returns
// nil under --explain-api.
func newSM2Hash(ctx context.Context, s *cli.Session, key, version string) (hash.Hash, error) {
	view, err := s.GetPublicKey(ctx, key, version)
	if err != nil || s.Explain {
		return nil, err
	}
	der, err := view.DER()
	if err != nil {
		return nil, err
	}
	public, err := crypto.ParsePublicKey(crypto.AlgorithmSM2, der)
	if err != nil {
		return nil, fmt.Errorf("invalid public key of version %s in the response: %w", version, err)
	}
	return public.NewHash(crypto.SM2DSA)
}

// digestParam encodes a digest as the Digest parameter. A nil digest, which occurs only under --explain-api, becomes a
// placeholder.
func digestParam(digest []byte) string {
	if digest == nil {
		return kms.Placeholder("Digest", "the message: SM3 over Z(A) of PublicKey and the message")
	}
	return base64.StdEncoding.EncodeToString(digest)
}
