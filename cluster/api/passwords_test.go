package api

import (
	"strings"
	"testing"

	"meridian/cluster/api/protocol"
)

var passwordKinds = []string{"abcdefghijklmnopqrstuvwxyz", "ABCDEFGHIJKLMNOPQRSTUVWXYZ", "0123456789", "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"}

func TestRandomPassword(t *testing.T) {
	h := newHarness(t, Limits{})
	ask := func(p ...string) string {
		t.Helper()
		return h.ok(t, "GetRandomPassword", with(params{}, p...)).text("RandomPassword")
	}
	seen := map[string]bool{}
	for range 100 {
		password := ask()
		if len(password) != 32 || seen[password] {
			t.Fatalf("password = %q; want len(password) = 32 and seen[password] = false", password)
		}
		seen[password] = true
		for _, kind := range passwordKinds {
			if !strings.ContainsAny(password, kind) {
				t.Errorf("%q has none of %s", password, kind)
			}
		}
		if short := ask("PasswordLength", "8", "ExcludePunctuation", "true"); len(short) != 8 || !strings.ContainsAny(short, "0123456789") || strings.ContainsAny(short, passwordKinds[3]) {
			t.Errorf(`short = %q; want len(short) = 8, strings.ContainsAny(short, "0123456789") = true and `+
				"strings.ContainsAny(short, passwordKinds[3]) = false", short)
		}
	}
	if got := ask("PasswordLength", "128", "ExcludeLowercase", "true", "ExcludeUppercase", "true", "ExcludePunctuation", "true", "ExcludeCharacters", "012345678"); got != strings.Repeat("9", 128) {
		t.Errorf("got %q; want %q", got, strings.Repeat("9", 128))
	}
	if got := ask("ExcludeCharacters", passwordKinds[0]+passwordKinds[3], "RequireEachIncludedType", "false"); strings.ContainsAny(got, passwordKinds[0]+passwordKinds[3]) {
		t.Errorf("got %q; want strings.ContainsAny(got, passwordKinds[0]+passwordKinds[3]) = false", got)
	}
	for _, p := range []params{
		{"PasswordLength": "7"}, {"PasswordLength": "129"}, {"PasswordLength": "x"}, {"ExcludeCharacters": "é"}, {"ExcludeCharacters": "a\tb"},
		{"ExcludeLowercase": "true", "ExcludeUppercase": "true", "ExcludeNumbers": "true", "ExcludePunctuation": "true"},
		{"ExcludeUppercase": "true", "ExcludeNumbers": "true", "ExcludePunctuation": "true", "ExcludeCharacters": passwordKinds[0]},
	} {
		h.fails(t, protocol.CodeInvalidParameter, "GetRandomPassword", p)
	}
}
