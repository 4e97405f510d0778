package key

import (
	"crypto/rand"
	"encoding/base64"
	"os"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/apitest"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// What the command line knows of the API's words and limits is what the API has.
func TestWordsOfTheAPI(t *testing.T) {
	for _, tc := range []struct {
		action, param string
		own           []string
	}{
		{"CreateKey", "KeySpec", crypto.KeySpecs()},
		{"CreateKey", "KeyUsage", apiValues(usageChoices)},
		{"CreateKey", "Origin", apiValues(originChoices)},
		{"GetParametersForImport", "WrappingAlgorithm", append(apiValues(wrappingChoices), string(crypto.SM2PKE))}, // SM2PKE is refused
	} {
		apitest.WantEnum(t, tc.action, tc.param, tc.own)
	}
	if p := apitest.Param(t, "UpdateRotationPolicy", "RotationInterval"); p.Min != int64(minRotationInterval/time.Second) || p.Max != int64(maxRotationInterval/time.Second) {
		t.Errorf("rotation is from %d s to %d s there; want Min = %d and Max = %d",
			p.Min, p.Max, int64(minRotationInterval/time.Second), int64(maxRotationInterval/time.Second))
	}
	if p := apitest.Param(t, "SetKeyPolicy", "Policy"); p.Max != maxPolicyBytes {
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

// A policy may be as long as the API takes it, and not a byte longer; so may
// material in the longest form.
func TestInputLimits(t *testing.T) {
	s := func(text string) *cli.Session {
		return &cli.Session{In: strings.NewReader(text), Printer: &cliout.Printer{Err: os.Stderr}}
	}
	policy := `{"Sid":"` + strings.Repeat("x", maxPolicyBytes-len(`{"Sid":""}`)) + `"}`
	if got, err := readPolicy(s(policy), ""); err != nil || got != policy {
		t.Errorf("a policy of %d bytes: %v", len(policy), err)
	}
	if _, err := readPolicy(s(policy+" "), ""); clierr.ExitCode(err) != clierr.ExitUsage {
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
