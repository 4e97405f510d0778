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
		kind  nameKind
		alias string
	}{
		{id, nameID, ""},
		{strings.ToUpper(id), nameID, ""},
		{own + "key/" + id, nameID, ""},
		{own + "key/" + strings.ToUpper(id), nameID, ""},
		{"alias/x", nameAlias, "alias/x"},
		{"alias/", nameAlias, "alias/"},
		{"alias/a b", nameAlias, "alias/a b"},
		{"alias/" + id, nameAlias, "alias/" + id},
		{own + "alias/x/y", nameAlias, "alias/x/y"},
		{"acs:kms:cn-shanghai:" + testAccount + ":key/" + id, nameElsewhere, ""},
		{"acs:kms:cn-shanghai:" + testAccount + ":alias/x", nameElsewhere, ""},
		{"acs:kms:cn-shanghai:1:key/" + id, nameElsewhere, ""},
		{"acs:kms:" + testRegionID + ":1:key/" + id, nameForeign, ""},
		{"acs:kms:" + testRegionID + "::alias/x", nameForeign, ""},
		{own + "key/alias/x", nameNothing, ""},
		{own + "secret/x", nameNothing, ""},
		{own + id, nameNothing, ""},
		{own + "key/", nameNothing, ""},
		{"acs:kms:" + id, nameNothing, ""},
		{"acs:ram::" + testAccount + ":key/" + id, nameNothing, ""},
		{"", nameNothing, ""},
		{"key/" + id, nameNothing, ""},
		{id + "0", nameNothing, ""},
		{"{" + id + "}", nameNothing, ""},
		{strings.ReplaceAll(id, "-", ""), nameNothing, ""},
		{"ALIAS/x", nameNothing, ""},
	} {
		got := parseKeyName(tt.text, testRegionID, testAccount)
		if got.kind != tt.kind || got.alias != tt.alias || got.kind == nameID && got.id.String() != id {
			t.Errorf("parseKeyName(%q): kind %d alias %q id %s, want kind %d alias %q", tt.text, got.kind, got.alias, got.id, tt.kind, tt.alias)
		}
		if form := isAlias(tt.text); form != (tt.alias != "" || tt.kind == nameElsewhere && strings.HasSuffix(tt.text, "/x") || tt.text == "acs:kms:"+testRegionID+"::alias/x") {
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
		name := parseKeyName(text, testRegionID, testAccount)
		switch name.kind {
		case nameID:
			if !strings.HasSuffix(strings.ToLower(text), name.id.String()) {
				t.Errorf("%q names key %s", text, name.id)
			}
		case nameAlias:
			if !strings.HasSuffix(text, name.alias) || !strings.HasPrefix(name.alias, aliasPrefix) || !isAlias(text) {
				t.Errorf("%q names alias %q", text, name.alias)
			}
		}
	})
}
