package auth

import (
	"net/http"
	"testing"
)

func TestHostSetIgnoresCaseAndPortAndMatchesNothingElse(t *testing.T) {
	set, err := newHostSet([]string{"kms.example.test", "Balancer.Example.Test", "10.0.0.1", "[2001:db8::1]", "::ffff:10.0.0.2"})
	if err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string]bool{
		"kms.example.test":            true,
		"kms.example.test:7101":       true,
		"KMS.Example.Test:1":          true,
		"kms.example.test.":           true,
		"balancer.example.test":       true,
		"10.0.0.1":                    true,
		"10.0.0.1:80":                 true,
		"[2001:db8::1]":               true,
		"[2001:db8::1]:443":           true,
		"[2001:0db8:0::1]:443":        true,
		"10.0.0.2:80":                 true,
		"":                            false,
		":80":                         false,
		"other.test":                  false,
		"example.test":                false,
		"x.kms.example.test":          false,
		"10.0.0.3":                    false,
		"[2001:db8::2]":               false,
		"kms.example.test:7101:7101x": true,
		"[kms.example.test":           false,
		"kms.example.test@evil.test":  false,
	} {
		if got := set.matches(&http.Request{Host: host}); got != want {
			t.Errorf("%q matches: %t, want %t", host, got, want)
		}
	}
	for _, bad := range []string{"", "kms.example.test:7101", "http://kms", "a b"} {
		if _, err := newHostSet([]string{bad}); err == nil {
			t.Errorf("%q is accepted as a host name, want an error", bad)
		}
	}
}
