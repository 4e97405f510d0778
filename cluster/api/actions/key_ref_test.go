package actions

import (
	"strings"
	"testing"

	"meridian/crypto/fuzztest"
)

const testRegionID, testAccount = "cn-hangzhou", "1234567890123456"

func TestParseKeyName(t *testing.T) {
	const id = "08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4fb73"
	own := "acs:kms:" + testRegionID + ":" + testAccount + ":"
	for _, tt := range []struct {
		text  string
		kind  RefKind
		alias string
	}{
		{id, RefID, ""},
		{strings.ToUpper(id), RefID, ""},
		{own + "key/" + id, RefID, ""},
		{own + "key/" + strings.ToUpper(id), RefID, ""},
		{"alias/x", RefAlias, "alias/x"},
		{"alias/", RefAlias, "alias/"},
		{"alias/a b", RefAlias, "alias/a b"},
		{"alias/" + id, RefAlias, "alias/" + id},
		{own + "alias/x/y", RefAlias, "alias/x/y"},
		{"acs:kms:cn-shanghai:" + testAccount + ":key/" + id, RefOtherRegion, ""},
		{"acs:kms:cn-shanghai:" + testAccount + ":alias/x", RefOtherRegion, ""},
		{"acs:kms:cn-shanghai:1:key/" + id, RefOtherRegion, ""},
		{"acs:kms:" + testRegionID + ":1:key/" + id, refOtherAccount, ""},
		{"acs:kms:" + testRegionID + "::alias/x", refOtherAccount, ""},
		{own + "key/alias/x", refInvalid, ""},
		{own + "secret/x", refInvalid, ""},
		{own + id, refInvalid, ""},
		{own + "key/", refInvalid, ""},
		{"acs:kms:" + id, refInvalid, ""},
		{"acs:ram::" + testAccount + ":key/" + id, refInvalid, ""},
		{"", refInvalid, ""},
		{"key/" + id, refInvalid, ""},
		{id + "0", refInvalid, ""},
		{"{" + id + "}", refInvalid, ""},
		{strings.ReplaceAll(id, "-", ""), refInvalid, ""},
		{"ALIAS/x", refInvalid, ""},
	} {
		got := ParseKeyRef(tt.text, testRegionID, testAccount)
		if got.Kind != tt.kind || got.Alias != tt.alias || got.Kind == RefID && got.ID.String() != id {
			t.Errorf("parseKeyName(%q): kind %d alias %q id %s, want kind %d alias %q", tt.text, got.Kind, got.Alias, got.ID, tt.kind, tt.alias)
		}
		if form := isAlias(tt.text); form != (tt.alias != "" || tt.kind == RefOtherRegion && strings.HasSuffix(tt.text, "/x") || tt.text == "acs:kms:"+testRegionID+"::alias/x") {
			t.Errorf("isAlias(%q) = %v; want the opposite", tt.text, form)
		}
	}
}

func FuzzParseKeyName(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, seed := range []string{
		"08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4fb73", "alias/x", "acs:kms:cn-hangzhou:1234567890123456:key/08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4fb73",
		"acs:kms:cn-hangzhou:1234567890123456:alias/x", "acs:kms:::", "acs:kms:", "",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		name := ParseKeyRef(text, testRegionID, testAccount)
		switch name.Kind {
		case RefID:
			if !strings.HasSuffix(strings.ToLower(text), name.ID.String()) {
				t.Errorf("%q names key %s; want strings.ToLower(text) to end with %q", text, name.ID, name.ID.String())
			}
		case RefAlias:
			if !strings.HasSuffix(text, name.Alias) || !strings.HasPrefix(name.Alias, AliasPrefix) || !isAlias(text) {
				t.Errorf("%q names alias %q; want text to end with %q, Alias to start with AliasPrefix and "+
					"isAlias(text) = true", text, name.Alias, name.Alias)
			}
		}
	})
}
