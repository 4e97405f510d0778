package policy

import (
	"strings"
	"testing"
)

// What is kept must say one thing to every reader of JSON.
func TestKeyPolicyOfAnotherMeaningIsRefused(t *testing.T) {
	const statement = `{"Effect":"Allow","Principal":{"RAM":["acs:ram::1:root"]},"Action":["kms:*"],"Resource":["*"]}`
	const testPolicy = `{"Version":"1","Statement":[` + statement + `]}`
	with := func(old, new string) string { return strings.Replace(testPolicy, old, new, 1) }
	sid := func(text string) string { return with(`{"Effect"`, `{"Sid":"`+text+`","Effect"`) }
	const twice, unknown = "a member is given twice", "only Version and Statement belong in it"
	for _, test := range []struct{ text, fault string }{
		{testPolicy, ""},
		{with(`}]}`, `},`+statement+`]}`), ""},
		{sid("a\u00e4 \\t\\u00e4"), ""},
		{with(`{"Version"`, `{"Statement":[`+strings.Replace(statement, "Allow", "Deny", 1)+`],"Version"`), twice},
		{with(`{"Version"`, `{"Version":"2","Version"`), twice},
		{with(`{"Version"`, `{"\u0056ersion":"2","Version"`), twice},
		{with(`"Effect"`, `"Effect":"Deny","Effect"`), twice},
		{with(`{"RAM"`, `{"RAM":[],"RAM"`), twice},
		{with(`["kms:*"]`, `[{"a":1,"a":1}]`), twice},
		{with(`"Version"`, `"version"`), unknown},
		{with(`"Statement"`, `"STATEMENT"`), unknown},
		{with(`{"Version"`, `{"version":"2","Version"`), unknown},
		{with(`{"Version"`, `{"Condition":{},"Version"`), unknown},
		{with(`"Effect"`, `"effect"`), "statement 1: only Sid, Effect"},
		{with(`"RAM"`, `"ram"`), "statement 1: its Principal must be"},
		{with(`"1"`, `1`), "its Version must be"},
		{with(`"1"`, `null`), "its Version must be"},
		{`{"Version":"1","Statement":` + statement + `}`, "its Statement must be a list"},
		{`{"Version":"1","Statement":null}`, "it has no Statement"},
		{`null`, "its Version must be"},
		{testPolicy + `{}`, "not the JSON text"},
		{testPolicy + `x`, "not the JSON text"},
		{sid(`\u0000`), "statement 1: its Sid must be"},
		{sid(`\u001b`), "statement 1: its Sid must be"},
		{sid("\x7f"), "statement 1: its Sid must be"},
		{sid(`\uffff`), "statement 1: its Sid must be"},
		{sid(strings.Repeat("x", maxSidChars)), ""},
		{sid(strings.Repeat("x", maxSidChars+1)), "statement 1: its Sid must be"},
		{with(`{"Effect"`, `{"Sid":1,"Effect"`), "statement 1: its Sid must be"},
	} {
		fault := ""
		if _, err := ParseKey(test.text); err != nil {
			fault = err.Error()
		}
		if (fault == "") != (test.fault == "") || !strings.Contains(fault, test.fault) {
			t.Errorf("%s: %q, want %q", test.text, fault, test.fault)
		}
	}
}
