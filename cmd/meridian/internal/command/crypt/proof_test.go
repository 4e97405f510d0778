package crypt

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/crypto"
)

// proofEncodings are the forms in which other programs write a signature or MAC.
var proofEncodings = map[string]func([]byte) string{
	"binary":          func(v []byte) string { return string(v) },
	"binary and LF":   func(v []byte) string { return string(v) + "\n" },
	"binary and CRLF": func(v []byte) string { return string(v) + "\r\n" },
	"Base64":          base64.StdEncoding.EncodeToString,
	"unpadded Base64": base64.RawStdEncoding.EncodeToString,
	"URL-safe Base64": base64.RawURLEncoding.EncodeToString,
	"quoted Base64":   func(v []byte) string { return `"` + base64.StdEncoding.EncodeToString(v) + "\"\n" },
	"pasted Base64":   func(v []byte) string { return "\ufeff" + base64.StdEncoding.EncodeToString(v) + "\u00a0" },
	"Base64 twice": func(v []byte) string {
		return base64.StdEncoding.EncodeToString(base64.StdEncoding.AppendEncode(nil, v))
	},
	"Base64 of hex":   func(v []byte) string { return base64.StdEncoding.EncodeToString(hex.AppendEncode(nil, v)) },
	"hex":             hex.EncodeToString,
	"hex with 0x":     func(v []byte) string { return fmt.Sprintf("%#x\n", v) },
	"hex with colons": func(v []byte) string { return strings.ReplaceAll(fmt.Sprintf("% X", v), " ", ":") },
	"hex with blanks": func(v []byte) string { return fmt.Sprintf(" % x\n", v) },
	"hex, in UTF-16LE": func(v []byte) string {
		return strings.Join(strings.Split(hex.EncodeToString(v), ""), "\x00") + "\x00"
	},
}

// derSignature is an ECDSA signature in DER. Its integers r and s each consist of 32 bytes of 0xfb.
var derSignature = []byte("\x30\x46" + strings.Repeat("\x02\x21\x00"+strings.Repeat("\xfb", 32), 2))

// A signature or MAC of each supported length is decoded correctly from every encoding in proofEncodings. The MACs end
// in a newline byte, which must not be trimmed as a line ending.
func TestEncodingsOfSignaturesAndMACs(t *testing.T) {
	check := func(flag proofFlag, want []byte) {
		for form, encode := range proofEncodings {
			if got, err := flag.decode([]byte(encode(want))); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s of %d bytes as %s: got %d bytes and %v", flag.subject, len(want), form, len(got), err)
			}
		}
	}
	check(signatureFlag, derSignature)
	rsaLengths := []int{256, 384, 512}
	mldsaLengths := []int{2420, 3309, 4627}
	for _, size := range slices.Concat(curveLengths, rsaLengths, mldsaLengths) {
		check(signatureFlag, bytes.Repeat([]byte{0xfb}, size))
	}
	for _, size := range macLengths {
		check(macFlag, bytes.Repeat([]byte{0xfb, '\n'}, size/2))
	}
}

// A signature or MAC that cannot be decoded must give a usage error that names the cause, instead of a failed
// verification.
//
// The error for a MAC that does fail verification depends on its length. It says "invalid" for a length that a MAC can
// have, such as 32 bytes, and "malformed" for any other.
func TestUnreadableSignaturesAreNotCalledInvalid(t *testing.T) {
	text := base64.StdEncoding.EncodeToString(derSignature)
	for input, want := range map[string]string{
		" \n":                           "is empty",
		text[:len(text)-1]:              "truncated",
		text + "\u200b":                 "not valid Base64",
		`{"signature":"` + text + `"}`:  "jq -r .signature",
		"\xff\xfe\x00\x00M\x00\x00\x00": "UTF-32",
		"\xff\xfeM\x00E\x00\n":          "UTF-16",
	} {
		_, err := signatureFlag.decode([]byte(input))
		wantUsageError(t, fmt.Sprintf("%q", input), err, want)
	}
	mac := bytes.Repeat([]byte{0xfb}, 32)
	_, err := macFlag.decode(fmt.Appendf(nil, "%x  data\n", mac))
	wantUsageError(t, "a MAC with a file name", err, "other text follows")
	withLineEnd := base64.StdEncoding.EncodeToString(append(slices.Clone(mac), '\n'))
	if got, err := macFlag.decode([]byte(withLineEnd)); err != nil || !bytes.Equal(got, mac) {
		t.Errorf("Base64 of a MAC and a line end: got %x, %v; want the MAC", got, err)
	}
	for size, want := range map[int]string{31: "malformed", 32: "invalid", 33: "malformed"} {
		err := macFlag.rejectedError(make([]byte, size), "reason")
		if clierr.ExitCode(err) != clierr.ExitVerification || !strings.Contains(err.Error(), want) {
			t.Errorf("a MAC of %d bytes: got %v, want a failed verification with %q", size, err, want)
		}
	}
}

// A signature of 64 raw bytes (r followed by s) is converted to DER for ECDSA and SM2. Ed25519 signatures stay raw.
func TestRawECSignatureIsConvertedToDER(t *testing.T) {
	pair := bytes.Repeat([]byte{0xfb}, 64)
	for scheme, want := range map[crypto.SignatureScheme][]byte{
		crypto.ECDSASHA256: derSignature, crypto.SM2DSA: derSignature, crypto.Ed25519: pair, crypto.Ed25519ph: pair,
	} {
		if got, err := signatureForAPI(pair, string(scheme)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: got %x, %v; want %x", scheme, got, err, want)
		}
	}
}

func TestPublicKeyFileHoldsOneKey(t *testing.T) {
	block := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: []byte("key")})
	if _, err := parsePublicKeyFile(slices.Concat(block, block)); err == nil {
		t.Error("parsePublicKeyFile accepts two keys, of which it would ignore one")
	}
}

func FuzzDecodeSignature(f *testing.F) {
	for _, encode := range proofEncodings {
		f.Add([]byte(encode(derSignature)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		value, err := signatureFlag.decode(data)
		if err != nil {
			return
		}
		if _, err := signatureForAPI(value, string(crypto.ECDSASHA256)); err != nil || len(value) == 0 {
			t.Errorf("%q: got %d bytes and %v, want a value for the API", data, len(value), err)
		}
	})
}

func TestSignatureSizeLimit(t *testing.T) {
	for size, good := range map[int]bool{dataio.MaxSmallFile: true, dataio.MaxSmallFile + 1: false} {
		signature := strings.Repeat("\x00", size)
		data, err := signatureFlag.read(strings.NewReader(signature), "-")
		if good && (err != nil || string(data) != signature) || !good && clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("a signature of %d bytes on stdin: got %d bytes, %v; want accepted: %t", size, len(data), err, good)
		}
	}
}
