package actions_test

import (
	"cmp"
	"maps"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// TestParameters tries every parameter of every KMS action: absent, empty, at its limits and beyond them.
func TestParameters(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	h := apitest.NewHarness(t, api.Limits{})
	for i := range apitest.KMSActions {
		a := &apitest.KMSActions[i]
		for _, spec := range cmp.Or(a.Single, a).Params {
			t.Run(a.Name+" "+spec.Name, func(t *testing.T) { walkParameter(t, h, a, spec) })
		}
	}
}

// walkParameter sends valid requests in which one parameter is absent, empty, or has each of its bad and good values.
func walkParameter(t *testing.T, h *apitest.Harness, a *actions.Action, spec actions.ParamSpec) {
	if spec.Type == actions.TypeList || spec.Type == actions.TypeStructList {
		walkList(t, h, a, spec)
		return
	}
	prepare := func(value string) params {
		p := apitest.With(apitest.Fixtures[a.Name](t, h), spec.Name, value)
		if spec.Unless != "" {
			delete(p, spec.Unless)
		}
		return p
	}
	var codeIfAbsent, codeIfEmpty string // empty for success
	if spec.Required {
		codeIfAbsent = protocol.CodeMissingParameter
	}
	if spec.Required && !spec.AllowEmpty {
		codeIfEmpty = protocol.CodeMissingParameter
	}
	// These actions need one of KeyId, SecretName and CertificateId. Meridian supports only KeyId, so that is required.
	if spec.Name == "KeyId" && (a.Name == "TagResource" || a.Name == "UntagResource") {
		codeIfAbsent = protocol.CodeMissingParameter
		codeIfEmpty = protocol.CodeMissingParameter
	}
	expect(t, h, a, spec, "absent", prepare("-"), codeIfAbsent)
	expect(t, h, a, spec, "empty", prepare(""), codeIfEmpty)
	for _, value := range badValues(spec) {
		expect(t, h, a, spec, "value "+wire.Truncate(value), prepare(value), errorCodeFor(a, spec))
	}
	if spec.Name == "Digest" || spec.Name == "Message" { // the lengths depend on the algorithm: see checkSigns
		return
	}
	for _, value := range goodValues(spec) {
		if a.Name == "GenerateAndExportDataKey" && spec.Name == "NumberOfBytes" {
			// RSA cannot wrap a longer data key with this public key; see TestExportFits.
			value = apitest.Decimal(min(spec.Max, 190))
		}
		expect(t, h, a, spec, "value "+wire.Truncate(value), prepare(value), "")
	}
}

func errorCodeFor(a *actions.Action, spec actions.ParamSpec) string {
	switch {
	case spec.UnsupportedReason != "":
		return protocol.CodeUnsupportedOperation
	case a.Name == "SetKeyPolicy" && spec.Name == "Policy":
		return protocol.CodeMalformedPolicyDocument
	}
	return protocol.CodeInvalidParameter
}

// walkList tests a parameter that is a numbered list, such as Tag.1.Key: absent, badly numbered, at its limit, above
// its limit, and with an empty entry.
func walkList(t *testing.T, h *apitest.Harness, a *actions.Action, spec actions.ParamSpec) {
	whole := apitest.Fixtures[a.Name](t, h)
	p := maps.Clone(whole)
	maps.DeleteFunc(p, func(name, _ string) bool { return strings.HasPrefix(name, spec.Name+".") })
	missing := ""
	if spec.Required {
		missing = protocol.CodeMissingParameter
	}
	expect(t, h, a, spec, "absent", p, missing)
	expect(t, h, a, spec, "not numbered", apitest.With(whole, spec.Name, "x"), protocol.CodeInvalidParameter)
	fill := func(p params, from, to int64) params {
		p = maps.Clone(p)
		for i := from; i <= to; i++ {
			n := spec.Name + "." + apitest.Decimal(i)
			switch spec.Name {
			case "Tag":
				p[n+".Key"] = "team" + apitest.Decimal(i)
				p[n+".Value"] = "x"
			case "ResourceId":
				p[n] = h.NewKey(t)
			default:
				p[n] = "team" + apitest.Decimal(i)
			}
		}
		return p
	}
	expect(t, h, a, spec, "a gap", fill(p, 2, 2), protocol.CodeInvalidParameter)
	expect(t, h, a, spec, "from zero", fill(p, 0, 1), protocol.CodeInvalidParameter)
	expect(t, h, a, spec, "at its limit", fill(p, 1, spec.Max), "")
	expect(t, h, a, spec, "one past its limit", fill(p, 1, spec.Max+1), protocol.CodeInvalidParameter)
	field := ""
	if spec.Type == actions.TypeStructList {
		field = ".Key"
		unknownField := apitest.With(fill(p, 1, 1), spec.Name+".1.Colour", "red")
		expect(t, h, a, spec, "an unknown field", unknownField, protocol.CodeInvalidParameter)
	}
	expect(t, h, a, spec, "an empty entry", apitest.With(fill(p, 1, 2), spec.Name+".2"+field, ""),
		protocol.CodeInvalidParameter)
}

// expect sends a request and checks its error code, which is empty for success. An error must name the parameter, and
// must not repeat a secret from the request.
func expect(
	t *testing.T, h *apitest.Harness, a *actions.Action, spec actions.ParamSpec, what string, p params, code string,
) {
	t.Helper()
	r := h.Call(t, a.Name, p)
	if code == "" {
		code = apitest.AlwaysRejected[a.Name]
	}
	if r.Code != code {
		t.Errorf("%s: got %.300q, want code %q", what, r.Raw, code)
		return
	}
	for _, secret := range []string{p["Plaintext"], p["CiphertextBlob"], p["EncryptionContext"]} {
		if code != "" && len(secret) > 2 && strings.Contains(r.Raw, secret) {
			t.Errorf("%s: the error repeats a secret from the request: %.300q", what, r.Raw)
		}
	}
	if code != "" && !strings.Contains(r.Message(), spec.Name) {
		t.Errorf("%s: message %q does not name %s", what, r.Message(), spec.Name)
	}
}

// badValues returns values that the parameter must reject, including those just beyond its limits.
func badValues(spec actions.ParamSpec) []string {
	switch {
	case spec.UnsupportedReason != "":
		return []string{`{"a":"b"}`}
	case spec.InvalidReason != "":
		return []string{"kst-1"}
	case len(spec.Enum) > 0:
		return []string{"none of them", strings.ToLower(spec.Enum[0]) + "x", spec.Enum[0] + " "}
	}
	switch spec.Type {
	case actions.TypeString:
		if spec.Max > 0 {
			return []string{strings.Repeat("é", int(spec.Max)+1), "bell\a"}
		}
		return []string{"bell\a"}
	case actions.TypeVersionID:
		return []string{"x", "2AB1A983-7072-4BBC-A582-584B5BD8A8F6", "2ab1a98370724bbca582584b5bd8a8f6"}
	case actions.TypeInteger, actions.TypeLong:
		bad := []string{apitest.Decimal(spec.Min - 1), "1.0", "+7", " 7", "seven", "99999999999999999999"}
		if spec.Max > 0 {
			bad = append(bad, apitest.Decimal(spec.Max+1))
		}
		return bad
	case actions.TypeBoolean:
		return []string{"yes", "1"}
	case actions.TypeBlob:
		return []string{"aGVsbG8", "aGVs\nbG8=", "\naGVsbG8=", "aGVs bG8=", "aGVsbG9=", "a-_=", "===="}
	case actions.TypeBase64:
		bad := []string{"aGVsbG8", "aGVs\nbG8=", "aGVsbG8=\r\n", "aGVs bG8=", "aGVsbG9=", "a-_=", "===="}
		if spec.AllowText { // these values are then taken as text
			bad = nil
		}
		if spec.Max > 0 {
			bad = append(bad, apitest.Zeros(highest(spec)+1))
		}
		if spec.Min > 1 {
			bad = append(bad, apitest.Zeros(spec.Min-1))
		}
		return bad
	case actions.TypeDuration:
		return []string{
			"6d", "604799s", "731d", "63072001s", // out of range
			"30", "d", "030d", "30w", "-30d", "30D", "1.5d", "99999999999999d",
		}
	case actions.TypeContext:
		return []string{`{"a":"` + strings.Repeat("x", 8192) + `"}`, "[]", `{"a":1}`}
	case actions.TypeJSON:
		return []string{"{", "7", `"text"`}
	case actions.TypeAliasName:
		return []string{
			"alias/", "alias/" + strings.Repeat("x", 256), "alias/a b", "alias/ä", "name", "Alias/x",
			"alias/acs/x", "alias/acsx", "acs:kms:cn-hangzhou:1234567890123456:alias/x",
		}
	}
	return nil
}

// highest returns a parameter's upper limit with the default settings.
func highest(spec actions.ParamSpec) int64 {
	if spec.Max == protocol.MaxPlaintextBytes {
		return protocol.DefaultMaxPlaintextBytes
	}
	return spec.Max
}

// goodValues returns values that the parameter must accept, including those at its limits.
func goodValues(spec actions.ParamSpec) []string {
	if len(spec.Enum) > 0 || spec.UnsupportedReason != "" || spec.InvalidReason != "" {
		return nil
	}
	switch spec.Type {
	case actions.TypeString:
		if spec.Max > 0 {
			return []string{strings.Repeat("é", int(spec.Max)), "tab\tand\r\nlines & <tags> \"quotes\""}
		}
	case actions.TypeInteger:
		good := []string{apitest.Decimal(spec.Min)}
		if spec.Max > 0 {
			return append(good, apitest.Decimal(spec.Max))
		}
		return append(good, "2147483647")
	case actions.TypeBoolean:
		return []string{"TRUE", "True", "true", "false", "FALSE"}
	case actions.TypeBase64:
		if spec.Max > 0 {
			return []string{apitest.Zeros(spec.Min), apitest.Zeros(highest(spec))}
		}
	case actions.TypeLong:
		return []string{apitest.Decimal(spec.Min)}
	case actions.TypeDuration:
		return []string{"7d", "604800s", "168h", "10080m", "730d", "63072000s"}
	case actions.TypeAliasName:
		return nil // Each name can be created only once, so the tests of aliases cover the valid ones.
	}
	return nil
}
