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
	const twice, unknown = "a JSON field is given twice", "only the fields Version and Statement are allowed"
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
		{with(`"Effect"`, `"effect"`), "statement 1: only the fields Sid, Effect"},
		{with(`"RAM"`, `"ram"`), "statement 1: its Principal must be"},
		{with(`"1"`, `1`), "its Version must be"},
		{with(`"1"`, `null`), "its Version must be"},
		{`{"Version":"1","Statement":` + statement + `}`, "its Statement must be a list"},
		{`{"Version":"1","Statement":null}`, "it has no Statement"},
		{`null`, "its Version must be"},
		{testPolicy + `{}`, "not a valid JSON policy"},
		{testPolicy + `x`, "not a valid JSON policy"},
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

// refusals are policies for users, with a part of what is said of each; nothing: it is taken.
func refusals() map[string]string {
	like := func(after ...int) string {
		var statements []string
		for _, n := range after {
			statements = append(statements, allowAll+when("StringNotLike", KeyTag+"a", `'before*`+strings.Repeat("x", n)+`'`))
		}
		return document(statements...)
	}
	condition := func(operator, key, values string) string { return document(allowAll + when(operator, key, values)) }
	const form = "its Condition must be"
	return map[string]string{
		"":                           "not a valid JSON policy document (line 1)",
		"{\n\"Version\":\"1\",\n]\n": "(line 3)",
		"[]":                         "not a valid JSON policy",

		`{"Version":"1","Statement":[1]}`:    "statement 1: it must be an object",
		`{"Version":"1","Statement":[null]}`: "its Effect must be",

		document(allowAll, `'Effect':'allow','Action':'*','Resource':'*'`):            "statement 2: its Effect must be",
		document(allowAll + to("*")):                                                  "only a key policy may have a Principal",
		document(allowAll + `,'NotAction':'kms:Decrypt'`):                             "either Action or NotAction",
		document(`'Effect':'Allow','Action':'*'`):                                     "either Resource or NotResource",
		document(`'Effect':'Allow','NotAction':[],'Resource':'*'`):                    "NotAction must be a string or a list",
		document(`'Effect':'Allow','Action':['*',''],'Resource':'*'`):                 "Action must be a string or a list",
		document(`'Effect':'Deny','Action':'Decrypt','Resource':'*'`):                 "is not an action such as kms:Decrypt",
		document(`'Effect':'Deny','Action':'kms:Encrypt,kms:Decrypt','Resource':'*'`): "is not an action such as kms:Decrypt",
		document(`'Effect':'Allow','Action':'*','NotResource':'alias/a'`):             "is not an ARN",

		document(allowAll + `,'Condition':[]`):          form,
		document(allowAll + `,'Condition':{'Bool':{}}`): form,

		condition("StringEquals", KeyTag+"a", `[]`):               form,
		condition("StringEquals", KeyTag+"a", `null`):             form,
		condition("StringEquals", KeyTag+"a", `['a',['b']]`):      form,
		condition("stringequals", KeyTag+"a", `'a'`):              "unknown operator",
		condition("ForAnyValue:StringEquals", KeyTag+"a", `'a'`):  "",
		condition("ForAnyValue:Nothing", KeyTag+"a", `'a'`):       "unknown operator",
		condition("Bool", "acs:MFAPresent", `true`):               "",
		condition("StringEquals", "oss:Prefix", `'a'`):            "unknown condition key",
		condition("IpAddress", "acs:sourceip", `'10.0.0.1'`):      "unknown condition key",
		condition("StringEquals", KeyTag, `'a'`):                  "unknown condition key",
		condition("StringEquals", KeyContext, `'a'`):              "unknown condition key",
		condition("StringLike", KeySource, `'10.*'`):              "cannot compare acs:SourceIp",
		condition("IpAddress", KeySource, `'10.0.0.0/32'`):        "",
		condition("IpAddress", KeySource, `'10.0.0.0/33'`):        "is not an address",
		condition("NotIpAddress", KeySource, `'::ffff:10.0.0.1'`): "is not an address",
		condition("DateLessThan", KeyTime, `'2027-01-31'`):        "is not a time",
		condition("NumericLessThan", KeyTag+"a", `'Inf'`):         "is not a number",
		condition("NumericLessThan", KeyTag+"a", `1e999`):         "is not a number",
		condition("Bool", KeySecure, `'yes'`):                     "is not true or false",

		like(MaxWildcardSearchBytes-1, 1): "",
		like(MaxWildcardSearchBytes-1, 2): "more than 512 bytes after a *",
	}
}

func TestRefusals(t *testing.T) {
	for text, want := range refusals() {
		p, err := Parse("p", text)
		if err == nil {
			catalog := Catalog{Permissions: []Permission{{Action: ActionDecrypt, Resource: "acs:kms:REGION:ACCOUNT:key/KEYID"}}}
			err = catalog.Validate(p)
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// The first release took any texts in an Allow. They are stored, and are sent again.
func TestKeyPoliciesOfTheFirstReleaseAreTaken(t *testing.T) {
	for _, statement := range []string{
		`'Effect':'Allow','Principal':{'RAM':'anybody'},'Action':'Decrypt, Encrypt','Resource':'alias/a'`,
		`'Sid':null,'Effect':'Allow','Principal':{'RAM':[' ','\u0000']},'Action':['?','\ud800'],'Resource':['acs:ram::',' ']`,
		`'Sid':'` + strings.Repeat("ä", maxSidChars) + `',` + allowAll + to("acs:ram::2:role/r"),
		"'Sid' : '' ,\n'Effect':'\\u0041llow','Action':'*" + strings.Repeat("x", 2*MaxWildcardSearchBytes) + "','Resource':'\xff'" + to("*"),
	} {
		if p, err := ParseKey(" " + document(statement, statement) + "\n"); err != nil || !p.Plain() {
			t.Errorf("%s: ParseKey returned %+v, %v; want p.Plain() = true and no error", statement, p, err)
		}
	}
	for _, statement := range []string{
		denyAll, allowAll + when("Bool", KeySecure, "true"), `'Effect':'Allow','NotAction':'*','Resource':'*'`, `'Effect':'Allow','Action':'*','NotResource':'*'`,
	} {
		if p, _ := bound(statement + to("*")); p.Plain() {
			t.Errorf("%s is plain", statement)
		}
	}
	if _, err := ParseKey(document(`'Effect':'Deny','Action':'Decrypt','Resource':'*'` + to("*"))); err == nil {
		t.Error("a Deny of what is no action is taken")
	}
}

// FuzzParse wants one line for what is refused, and of what is taken an explanation that agrees with the judgement.
func FuzzParse(f *testing.F) {
	for text := range refusals() {
		f.Add(text)
	}
	f.Add(document(allowAll+to(UserARN("1", "ann")), denyAll+to("*")+when("StringLike", KeyTag+"a", `'*?b'`)))
	f.Fuzz(func(t *testing.T, text string) {
		for _, ofKey := range []bool{false, true} {
			p, err := parse("p", text, ofKey)
			if err != nil {
				if strings.Contains(err.Error(), "\n") {
					t.Errorf("parse() returned %q; want the error not to contain %q", err, "\n")
				}
				continue
			}
			p.Bind("1", map[string]string{"ann": "id-ann"})
			r := decrypt()
			r.Tags = map[string]string{"a": "aab"}
			why := Explain(r, nil, p)
			if nothingAmiss := !why.Denied && why.Statement > 0 && why.Mismatch == nil; Allowed(r, nil, p) != nothingAmiss {
				t.Errorf("allowed %v, explained by %+v", !nothingAmiss, why)
			}
		}
	})
}
