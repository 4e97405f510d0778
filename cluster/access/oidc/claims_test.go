package oidc

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/store/workload"
)

func tokenWith(t *testing.T, claims string) *Token {
	t.Helper()
	token, err := ParseToken(oidctest.NewKey(t, "k").Sign(t, oidctest.Claims("ada", time.Now()), claims))
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// A required claim matches a string, number or boolean exactly, or an element of a list. Nothing else matches.
func TestRequire(t *testing.T) {
	token := tokenWith(t, `{"text": "a<b", "list": ["x", 7, true, ["deep"], {"k": "v"}, null], "yes": true, "id": 9007199254740993,
		"real": 1.0, "object": {"k": "v"}, "nothing": null, "empty": [], "quoted": "true", "words": "x y"}`)
	for _, claim := range []string{
		"text=a<b", "list=x", "list=7", "list=true", "yes=true", "id=9007199254740993", "real=1.0", "quoted=true",
		"aud=meridian",
	} {
		if err := token.Require(claim); err != nil {
			t.Errorf("%s: %v", claim, err)
		}
	}
	for _, claim := range []string{
		"text=a", "text=A<B", `text="a<b"`, "Text=a<b", "text=*", "list=deep", `list=["deep"]`, "list=null", "yes=1", "yes=True",
		"id=9007199254740992", "real=1", "object=k", "object=v", `object={"k":"v"}`, "nothing=null", "empty=[]", "words=x",
		"absent=x",
	} {
		if token.Require(claim) == nil {
			t.Errorf("%s matches, want an error", claim)
		}
	}
}

// For a user in more than 200 groups, Microsoft Entra replaces the groups claim with a reference in _claim_names. The
// error for a required group must explain that.
func TestRequireExplainsGroupsThatEntraHasOmitted(t *testing.T) {
	err := tokenWith(t, `{"_claim_names": {"groups": "src1"}}`).Require("groups=admins")
	if err == nil || !strings.Contains(err.Error(), "200 groups") {
		t.Errorf("got the error %v, want one that explains the limit of 200 groups", err)
	}
}

func TestNameClaimMustBeAShortPrintableStringOrAVerifiedEmail(t *testing.T) {
	longest := strings.Repeat("n", workload.MaxNameBytes)
	// In each case, the field name says which claim holds the person's name. If the field want is empty, the method
	// Name must fail.
	for _, c := range []struct{ claims, name, want string }{
		{`{"email": "ada@example.com", "email_verified": true}`, "email", "ada@example.com"},
		{`{"email": "ada@example.com", "email_verified": false}`, "email", ""},
		{`{"email": "ada@example.com"}`, "email", ""},
		{`{"upn": "` + longest + `"}`, "upn", longest},
		{`{"upn": "` + longest + `n"}`, "upn", ""},
		{`{"upn": "a\nb"}`, "upn", ""},
		{`{"upn": ["ada"]}`, "upn", ""},
		{`{"upn": null}`, "upn", ""},
		{`{}`, "upn", ""},
	} {
		if got, err := tokenWith(t, c.claims).Name(c.name); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%.80s: got the name %q and the error %v; want %q, or an error if that is empty", c.claims, got, err, c.want)
		}
	}
}

func TestErrorSaysWhetherTheNameClaimIsMissingOrNotAString(t *testing.T) {
	for claims, want := range map[string]string{
		`{}`:               "the token has no claim upn",
		`{"upn": ["ada"]}`: "the token's claim upn is not a string",
	} {
		if _, err := tokenWith(t, claims).Name("upn"); fmt.Sprint(err) != want {
			t.Errorf("%s: got the error %v, want %q", claims, err, want)
		}
	}
}
