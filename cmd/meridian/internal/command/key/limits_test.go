package key

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// apiParam returns a parameter's specification from the server's action table.
func apiParam(t *testing.T, action, name string) actions.ParamSpec {
	t.Helper()
	for _, a := range api.Actions().OfVersion(protocol.KMSVersion) {
		for _, p := range a.Params {
			if a.Name == action && p.Name == name {
				return p
			}
		}
	}
	t.Fatalf("%s has no parameter %s", action, name)
	return actions.ParamSpec{}
}

// What the command line knows of the API's words and limits is what the API has.
func TestWordsOfTheAPI(t *testing.T) {
	for _, tc := range []struct {
		action, param string
		own           []string
	}{
		{"CreateKey", "KeySpec", crypto.KeySpecs()},
		{"CreateKey", "KeyUsage", apiValues(usageChoices)},
		{"CreateKey", "Origin", apiValues(originChoices)},
		{"AsymmetricSign", "Algorithm", signUsage.allSchemes()},
		{"AsymmetricEncrypt", "Algorithm", encryptUsage.allSchemes()},
		{"ExportDataKey", "WrappingKeySpec", exportSpecs},
		{"GetParametersForImport", "WrappingAlgorithm", append(apiValues(wrappingChoices), string(crypto.SM2PKE))}, // SM2PKE is refused
	} {
		want := slices.Sorted(slices.Values(apiParam(t, tc.action, tc.param).Enum))
		if got := slices.Sorted(slices.Values(tc.own)); !slices.Equal(got, want) {
			t.Errorf("%s of %s: here %q, there %q", tc.param, tc.action, got, want)
		}
	}
	if p := apiParam(t, "UpdateRotationPolicy", "RotationInterval"); p.Min != int64(minRotationInterval/time.Second) || p.Max != int64(maxRotationInterval/time.Second) {
		t.Errorf("rotation is from %d s to %d s there; want Min = %d and Max = %d",
			p.Min, p.Max, int64(minRotationInterval/time.Second), int64(maxRotationInterval/time.Second))
	}
	if p := apiParam(t, "SetKeyPolicy", "Policy"); p.Max != maxPolicyBytes {
		t.Errorf("a policy has up to %d bytes there; want %d", p.Max, maxPolicyBytes)
	}
}

func apiValues(words []flagChoice) (all []string) {
	for _, w := range words {
		all = append(all, w.apiValue)
	}
	return all
}

func TestCheckRotation(t *testing.T) {
	for text, good := range map[string]bool{
		"7d": true, "730d": true, "168h": true, "17520h": true, "604800s": true, "10080m": true, "63072000s": true,
		"6d": false, "731d": false, "167h": false, "17521h": false, "604799s": false, "63072001s": false,
		"": false, "d": false, "30": false, "07d": false, "-7d": false, "7.5d": false, "7 d": false, "7w": false, "99999999999d": false, "2147483647d": false,
	} {
		if err := checkRotationInterval("--every", text); (err == nil) != good || err != nil && clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("checkRotationInterval(%q) returned %v; want accepted = %t, and otherwise a usage error",
				text, err, good)
		}
	}
}

func TestParseExpiry(t *testing.T) {
	now := time.Date(2026, 11, 28, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2026-11-28":                "2026-11-28T23:59:59Z",
		"2027-12-31":                "2027-12-31T23:59:59Z",
		"2026-11-28T12:00:01Z":      "2026-11-28T12:00:01Z",
		"2026-11-28T20:00:01+08:00": "2026-11-28T12:00:01Z",
		"1d":                        "2026-11-29T12:00:00Z",
		"365d":                      "2027-11-28T12:00:00Z",
		"1s":                        "2026-11-28T12:00:01Z",
		"12h":                       "2026-11-29T00:00:00Z",
	} {
		if at, err := parseExpiry(text, now); err != nil || at.UTC().Format(time.RFC3339) != want {
			t.Errorf("%q: %s, %v; want %s", text, at, err, want)
		}
	}
	for _, text := range []string{"2026-11-27", "2026-11-28T12:00:00Z", "0d", "0s", "-1h", "soon", "d", "1.5d", "99999d", "2027-02-30", "2027-12-31 12:00"} {
		if at, err := parseExpiry(text, now); clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("%q: parseExpiry() returned %s, %v; want exit code clierr.ExitUsage", text, at, err)
		}
	}
}

// Each form of a digest, and one byte too few and too many.
func TestGivenDigest(t *testing.T) {
	digest := []byte("\x00\xff thirty-two bytes of a digest.\n")[:crypto.DigestBytes]
	text := hex.EncodeToString(digest)
	write := func(data string) string {
		path := filepath.Join(t.TempDir(), "digest")
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, f := range map[string]messageFlags{
		"hex": {digest: text}, "upper hex": {digest: strings.ToUpper(text)}, "bytes": {digestFile: write(string(digest))},
		"hex in a file": {digestFile: write(text)}, "with a line end": {digestFile: write(text + "\n")}, "of sha256sum": {digestFile: write(text + "  app.tar.gz\n")},
	} {
		if got, err := f.explicitDigest(nil); err != nil || string(got) != string(digest) {
			t.Errorf("%s: explicitDigest() returned %x, %v; want %q and no error", name, got, err, string(digest))
		}
	}
	for name, f := range map[string]messageFlags{
		"short": {digest: text[2:]}, "long": {digest: text + "00"}, "half a byte": {digest: text[1:]}, "no hex": {digest: "g" + text[1:]},
		"bytes, short": {digestFile: write(string(digest[1:]))}, "bytes, long": {digestFile: write(string(digest) + "\x00")},
		"empty": {digestFile: write("")}, "none": {digestFile: "none"}, "both": {digest: text, digestFile: write(text)}, "and a message": {in: "x", digest: text},
	} {
		if got, err := f.explicitDigest(nil); clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("%s: explicitDigest() returned %x, %v; want exit code clierr.ExitUsage", name, got, err)
		}
	}
}

// A policy may be as long as the API takes it, and not a byte longer; so may
// material in the longest form.
func TestInputLimits(t *testing.T) {
	s := func(text string) *cli.Session {
		return &cli.Session{In: strings.NewReader(text), Printer: &cliout.Printer{Err: os.Stderr}}
	}
	policy := `{"Sid":"` + strings.Repeat("x", maxPolicyBytes-len(`{"Sid":""}`)) + `"}`
	var file dataFlags
	if got, err := file.readPolicy(s(policy)); err != nil || got != policy {
		t.Errorf("a policy of %d bytes: %v", len(policy), err)
	}
	if _, err := file.readPolicy(s(policy + " ")); clierr.ExitCode(err) != clierr.ExitUsage {
		t.Errorf("a policy of %d bytes: %v", len(policy)+1, err)
	}
	material := materialFlags{format: "hex"}
	text := strings.Repeat(" ", maxCipherText-64) + strings.Repeat("ab", 32)
	if got, err := material.read(s(text), "Aliyun_AES_256"); err != nil || len(got) != 32 {
		t.Errorf("material in a text of %d bytes: %d bytes, %v; want len(got) = 32 and no error",
			len(text), len(got), err)
	}
	if _, err := material.read(s(" "+text), "Aliyun_AES_256"); clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), "longer than") {
		t.Errorf("material in a text of %d bytes: %v", len(text)+1, err)
	}
	text = strings.Repeat(" ", maxMaterialText-len(text)) + text
	if got, err := material.read(s(text), "HMAC_256"); err != nil || len(got) != 32 {
		t.Errorf("an HMAC key in a text of %d bytes: %d bytes, %v; want 32", len(text), len(got), err)
	}
	if _, err := material.read(s(" "+text), "HMAC_256"); err == nil || !strings.Contains(err.Error(), "longer than") {
		t.Errorf("an HMAC key in a text of %d bytes: %v", len(text)+1, err)
	}
	path := filepath.Join(t.TempDir(), "file")
	for size, good := range map[int]bool{maxSmallFile: true, maxSmallFile + 1: false} {
		if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		if data, err := readSmallFile("--x", path); (err == nil) != good || good && len(data) != size {
			t.Errorf("a file of %d bytes: %d bytes, %v", size, len(data), err)
		}
		signature := strings.Repeat("\x00", size)
		if data, err := signatureFlag.read(strings.NewReader(signature), "-"); good && (err != nil || string(data) != signature) || !good && clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("a signature of %d bytes on stdin: %d bytes, %v", size, len(data), err)
		}
	}
}

// Digits that were meant as hexadecimal are not taken for the material itself, which nobody could change afterwards.
func TestHexadecimalDigitsAreNoMaterial(t *testing.T) {
	read := func(format, text, spec string) (crypto.Secret, error) {
		f := materialFlags{format: format}
		return f.read(&cli.Session{In: strings.NewReader(text), Printer: &cliout.Printer{Err: os.Stderr}}, spec)
	}
	for spec, digits := range map[string]string{"Aliyun_AES_256": strings.Repeat("0aF9", 8), "Aliyun_SM4": strings.Repeat("ab", 8)} {
		if _, err := read("raw", digits, spec); clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), "--format hex") {
			t.Errorf(`%s: %d digits: %v; want exit code clierr.ExitUsage and an error that contains "--format hex"`,
				spec, len(digits), err)
		}
		if got, err := read("raw", digits[1:]+"g", spec); err != nil || len(got) != len(digits) {
			t.Errorf("%s: %d bytes that are no digits: %v", spec, len(digits), err)
		}
	}
}

// No error about material repeats of it.
func TestMaterialIsNotRepeated(t *testing.T) {
	const text = "geheimgeheimgeheimgeheimgeheim!"
	for _, format := range materialFormats {
		f := materialFlags{format: format}
		_, err := f.read(&cli.Session{In: strings.NewReader(text), Printer: &cliout.Printer{Err: os.Stderr}}, "Aliyun_AES_256")
		if clierr.ExitCode(err) != clierr.ExitUsage || strings.Contains(err.Error(), "geheim") || strings.Contains(err.Error(), "'g'") {
			t.Errorf("%s: read() returned %v; "+
				`want exit code clierr.ExitUsage and the error not to contain "geheim" and not to contain "'g'"`,
				format, err)
		}
	}
}

// What is wrapped here is what the private half unwraps, by each algorithm.
func TestWrap(t *testing.T) {
	pair, err := crypto.GenerateKey(crypto.AlgorithmRSA2048)
	if err != nil {
		t.Fatal(err)
	}
	material := make(crypto.Secret, 32)
	_, _ = rand.Read(material) // never fails
	for _, w := range wrappingChoices {
		scheme := crypto.EncryptionScheme(w.apiValue)
		p := kms.ImportParameters{PublicKey: base64.StdEncoding.EncodeToString(pair.Public().DER())}
		wrapped, err := wrapMaterial(material, p, scheme)
		if err != nil || len(wrapped) < wrappedBytes {
			t.Errorf("%s: %d bytes, %v; want at least %d and no error", w.flagValue, len(wrapped), err, wrappedBytes)
			continue
		}
		if got, err := pair.UnwrapImport(scheme, wrapped, crypto.AlgorithmXAES256GCM); err != nil || !got.Equal(material) {
			t.Errorf("%s: it does not come back: %v", w.flagValue, err)
		}
	}
	other, err := crypto.GenerateKey(crypto.AlgorithmRSA3072)
	if err != nil {
		t.Fatal(err)
	}
	for name, public := range map[string]string{"another spec": base64.StdEncoding.EncodeToString(other.Public().DER()), "no Base64": "!", "no key": "AAAA"} {
		p := kms.ImportParameters{PublicKey: public}
		if _, err := wrapMaterial(material, p, crypto.RSAESOAEPSHA256); err == nil {
			t.Errorf("%s was taken", name)
		}
	}
}
