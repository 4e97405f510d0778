package actions

import (
	"strings"
	"testing"
)

const testRegionID, testAccount = "cn-hangzhou", "1234567890123456"

func TestParseKeyName(t *testing.T) {
	const id = "08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4fb73"
	own := "acs:kms:" + testRegionID + ":" + testAccount + ":"
	for _, tt := range []struct {
		text  string
		kind  refKind
		alias string
	}{
		{id, refID, ""},
		{strings.ToUpper(id), refID, ""},
		{own + "key/" + id, refID, ""},
		{own + "key/" + strings.ToUpper(id), refID, ""},
		{"alias/x", refAlias, "alias/x"},
		{"alias/", refAlias, "alias/"},
		{"alias/a b", refAlias, "alias/a b"},
		{"alias/" + id, refAlias, "alias/" + id},
		{own + "alias/x/y", refAlias, "alias/x/y"},
		{"acs:kms:cn-shanghai:" + testAccount + ":key/" + id, refOtherRegion, ""},
		{"acs:kms:cn-shanghai:" + testAccount + ":alias/x", refOtherRegion, ""},
		{"acs:kms:cn-shanghai:1:key/" + id, refOtherRegion, ""},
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
		got := parseKeyRef(tt.text, testRegionID, testAccount)
		if got.kind != tt.kind || got.alias != tt.alias || got.kind == refID && got.id.String() != id {
			t.Errorf("parseKeyName(%q): kind %d alias %q id %s, want kind %d alias %q", tt.text, got.kind, got.alias, got.id, tt.kind, tt.alias)
		}
		if form := isAlias(tt.text); form != (tt.alias != "" || tt.kind == refOtherRegion && strings.HasSuffix(tt.text, "/x") || tt.text == "acs:kms:"+testRegionID+"::alias/x") {
			t.Errorf("isAlias(%q) is %v", tt.text, form)
		}
	}
}

func FuzzParseKeyName(f *testing.F) {
	for _, seed := range []string{
		"08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4fb73", "alias/x", "acs:kms:cn-hangzhou:1234567890123456:key/08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4fb73",
		"acs:kms:cn-hangzhou:1234567890123456:alias/x", "acs:kms:::", "acs:kms:", "",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		name := parseKeyRef(text, testRegionID, testAccount)
		switch name.kind {
		case refID:
			if !strings.HasSuffix(strings.ToLower(text), name.id.String()) {
				t.Errorf("%q names key %s", text, name.id)
			}
		case refAlias:
			if !strings.HasSuffix(text, name.alias) || !strings.HasPrefix(name.alias, aliasPrefix) || !isAlias(text) {
				t.Errorf("%q names alias %q", text, name.alias)
			}
		}
	})
}
