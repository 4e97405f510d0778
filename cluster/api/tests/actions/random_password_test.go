package actions_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

const (
	passwordLowercase   = "abcdefghijklmnopqrstuvwxyz"
	passwordUppercase   = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	passwordDigits      = "0123456789"
	passwordPunctuation = "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"
)

func TestRandomPassword(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	generate := func(t *testing.T, p ...string) string {
		t.Helper()
		return h.OK(t, "GetRandomPassword", apitest.With(params{}, p...)).Text("RandomPassword")
	}

	t.Run("by default it is new and has 32 characters of all kinds", func(t *testing.T) {
		seen := map[string]bool{}
		for range 100 {
			password := generate(t)
			if len(password) != 32 {
				t.Fatalf("%q has %d characters, want 32", password, len(password))
			}
			if seen[password] {
				t.Fatalf("%q was generated twice", password)
			}
			seen[password] = true
			for _, kind := range []string{passwordLowercase, passwordUppercase, passwordDigits, passwordPunctuation} {
				if !strings.ContainsAny(password, kind) {
					t.Errorf("%q has none of %s", password, kind)
				}
			}
		}
	})

	t.Run("a short one without punctuation still has a digit", func(t *testing.T) {
		for range 100 {
			got := generate(t, "PasswordLength", "8", "ExcludePunctuation", "true")
			if len(got) != 8 {
				t.Errorf("%q has %d characters, want 8", got, len(got))
			}
			if !strings.ContainsAny(got, passwordDigits) || strings.ContainsAny(got, passwordPunctuation) {
				t.Errorf("got %q, want a digit and no punctuation", got)
			}
		}
	})

	t.Run("all characters but one are excluded", func(t *testing.T) {
		got := generate(t, "PasswordLength", "128", "ExcludeLowercase", "true", "ExcludeUppercase", "true",
			"ExcludePunctuation", "true", "ExcludeCharacters", "012345678")
		if want := strings.Repeat("9", 128); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})

	t.Run("whole kinds are excluded character by character", func(t *testing.T) {
		const excluded = passwordLowercase + passwordPunctuation
		got := generate(t, "ExcludeCharacters", excluded, "RequireEachIncludedType", "false")
		if strings.ContainsAny(got, excluded) {
			t.Errorf("got %q, want no lowercase letter and no punctuation", got)
		}
	})

	t.Run("invalid or impossible requests are rejected", func(t *testing.T) {
		onlyLowercase := params{"ExcludeUppercase": "true", "ExcludeNumbers": "true", "ExcludePunctuation": "true"}
		for _, p := range []params{
			{"PasswordLength": "7"},
			{"PasswordLength": "129"},
			{"PasswordLength": "x"},
			{"ExcludeCharacters": "é"},
			{"ExcludeCharacters": "a\tb"},
			apitest.With(onlyLowercase, "ExcludeLowercase", "true"),
			apitest.With(onlyLowercase, "ExcludeCharacters", passwordLowercase),
		} {
			h.Fails(t, protocol.CodeInvalidParameter, "GetRandomPassword", p)
		}
	})
}
