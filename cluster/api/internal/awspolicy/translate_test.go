package awspolicy

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
	"meridian/store/policy"
)

var testKey = Key{ID: "k1", Regions: []policy.Naming{{Region: "cn-a", Account: "123"}}}

// These are fragments of AWS policy statements. They are written with single quotes, which the function document()
// replaces with double quotes.
const (
	toRoot     = `'Principal':{'AWS':'arn:aws:iam::000000000123:root'},'Resource':'*'`
	toApp      = `'Principal':{'AWS':'arn:aws:iam::000000000123:user/app'},'Resource':'*'`
	delegation = `'Effect':'Allow','Action':'kms:*',` + toRoot
	allowApp   = `'Effect':'Allow',` + toApp + `,`
	denyApp    = `'Effect':'Deny',` + toApp + `,`
	allowIf    = allowApp + `'Action':'kms:Decrypt','Condition':`
	denyAllIf  = `'Effect':'Deny','Principal':'*','Resource':'*','Action':'kms:Decrypt','Condition':`
	appARN     = `{'aws:PrincipalArn':'arn:aws:iam::000000000123:user/app'}`
	denyIf     = denyApp + `'Action':'kms:Decrypt','Condition':`
)

func document(statements ...string) string {
	return strings.ReplaceAll(`{'Version':'2012-10-17','Statement':[{`+strings.Join(statements, "},{")+`}]}`, "'", `"`)
}

// accepted maps valid AWS statements to a text that their translation into Alibaba Cloud's syntax must contain. The
// text is "" if the statement has no effect here, and is left out of the translation.
var accepted = map[string]string{
	allowApp + `'Action':'KMS:sign'`:                               `'Action':['kms:AsymmetricSign']`,
	allowApp + `'Action':'kms:Create*'`:                            `'Action':['kms:CreateAlias']`,
	allowApp + `'Action':['kms:CreateGrant','kms:Unknown']`:        ``,
	denyApp + `'Action':['kms:Encapsulate','kms:Decapsulate']`:     `'Action':['kms:Decapsulate','kms:Encapsulate']`,
	denyApp + `'Action':['kms:DescribeKey','kms:GetKeyLastUsage']`: `'Action':['kms:DescribeKey']`,
	denyApp + `'Action':'kms:CreateGrant'`:                         ``,
	denyApp + `'Action':'kms:Decrypt'`:                             `['kms:AsymmetricDecrypt','kms:Decrypt','kms:ExportDataKey']`,
	denyApp + `'Action':'kms:*'`:                                   `'Action':['*']`,
	denyApp + `'NotAction':'kms:Decrypt'`:                          `'NotAction':['kms:AsymmetricDecrypt','kms:Decrypt']`,

	`'Effect':'Allow','Action':'kms:Decrypt','Condition':{'Null':{'a':true}},` + toRoot: ``,

	`'Effect':'Deny','Action':'*','Principal':{'AWS':['123','*']},'Resource':'arn:aws-cn:kms:*:000000000123:key/k1'`: `:root'`,

	allowIf + `{'IpAddress':{'AWS:SOURCEIP':['10.0.0.0/8']}}`:               `{'IpAddress':{'acs:SourceIp':['10.0.0.0/8']}}`,
	allowIf + `{'StringLike':{'aws:ResourceTag/Team':'p*'}}`:                `{'kms:tag/Team':'p*'}`,
	allowIf + `{'ForAllValues:StringLike':{'kms:EncryptionContextKeys':1}}`: `{'kms:EncryptionContextKeys':1}`,
	allowIf + `{'StringEquals':{'kms:EncryptionContext:app':'pay'}}`:        `'Action':['kms:Decrypt']`,
	denyIf + `{'StringNotEquals':{'kms:EncryptionContext:app':'pay'}}`:      `{'kms:EncryptionContext:app':'pay'}`,
	denyIf + `{'Bool':{'aws:SecureTransport':false}}`:                       `{'acs:SecureTransport':false}`,

	denyAllIf + `{'ArnNotEquals':` + appARN + `}`:                                       `'NotPrincipal':{'RAM':['acs:ram::123:user/app']},'Action'`,
	denyAllIf + `{'StringNotLike':` + appARN + `,'Bool':{'aws:SecureTransport':false}}`: `{'acs:SecureTransport':false}`,
	denyAllIf + `{'ArnNotLike':{'aws:principalarn':'arn:aws:iam::000000000123:root'}}`:  `'Principal':{'RAM':['acs:ram::123:root']}`,

	denyAllIf + `{'ArnNotLike':{'aws:PrincipalArn':'arn:aws:iam:::root'}}`: `:123:root']}`,

	// The statements that AWS's console writes for administrators and for users.
	allowApp + `'Action':['kms:Create*','kms:Describe*','kms:Enable*','kms:List*','kms:Put*','kms:Update*','kms:Revoke*',
		'kms:Disable*','kms:Get*','kms:Delete*','kms:TagResource','kms:UntagResource','kms:ScheduleKeyDeletion',
		'kms:CancelKeyDeletion','kms:RotateKeyOnDemand']`: `'kms:UpdateRotationPolicy'`,
	allowApp + `'Action':['kms:Encrypt','kms:Decrypt','kms:ReEncrypt*','kms:GenerateDataKey*',
		'kms:DescribeKey']`: `'kms:ReEncryptTo'`,
	allowApp + `'Action':['kms:CreateGrant','kms:ListGrants','kms:RevokeGrant'],
		'Condition':{'Bool':{'kms:GrantIsForAWSResource':'true'}}`: ``,
}

// Each statement in the table named "accepted" is translated as the second statement of an AWS policy. The result must
// be a valid key policy without lint findings, and must contain the expected text.
func TestStatementsAreTranslated(t *testing.T) {
	for statement, want := range accepted {
		got, err := Translate(document(delegation, statement), testKey)
		if err != nil {
			t.Errorf("%s: %v", statement, err)
			continue
		}
		p, err := policycatalog.ParseKeyPolicy(got.Policy)
		if err != nil {
			t.Fatalf("%s: %v", got.Policy, err)
		}
		catalog := policycatalog.PolicyCatalog()
		if findings := catalog.LintKeyPolicy(p, ""); len(findings) > 0 {
			t.Errorf("%s: the linter reports %v", got.Policy, findings)
		}
		_, translated, _ := strings.Cut(got.Policy, "AWSStatement2")
		if (translated == "") != (want == "") || !strings.Contains(translated, strings.ReplaceAll(want, "'", `"`)) {
			t.Errorf("%s:\ngot %s\nwant %q", statement, got.Policy, want)
		}
	}
}

func allowTo(principal string) string {
	return `'Effect':'Allow','Action':'kms:Decrypt','Resource':'*','Principal':` + principal
}

func denyOn(resource string) string {
	return `'Effect':'Deny','Action':'kms:Decrypt','Principal':'*','Resource':` + resource
}

// rejected maps AWS statements that Translate must reject to a text that the error must contain.
var rejected = map[string]string{
	allowTo(`'*'`): "name each user",
	allowTo(`{'Service':'logs.amazonaws.com'}`):             "Service",
	allowTo(`{'AWS':'arn:aws:iam::000000000456:root'}`):     "456",
	allowTo(`{'AWS':'arn:aws:iam::000000000123:user/a*'}`):  "user/a*",
	allowTo(`{'AWS':'arn:aws:iam::000000000123:user/a/b'}`): "user/a/b",
	allowTo(`{'AWS':[]}`):                                   "list of strings",

	denyOn(`['*','arn:aws:kms:cn-a:000000000123:key/k2']`): "key/k2",
	denyOn(`'arn:aws:kms:cn-b:000000000123:key/*'`):        "cn-b",
	denyOn(`null`): "Resource",

	`'Effect':'allow','Action':'*',` + toApp:         "Effect",
	denyApp + `'Action':'*','Effect':'Allow'`:        "twice",
	denyApp + `'Action':'*','NotPrincipal':'*'`:      "NotPrincipal",
	denyApp + `'Action':'*','NotAction':'kms:Sign'`:  "either",
	denyApp + `'Action':'kms:Decrpyt'`:               "kms:Decrpyt",
	allowApp + `'NotAction':'kms:AsymmetricSign'`:    "kms:AsymmetricSign",
	allowApp + `'Action':'s3:GetObject'`:             "s3:GetObject",
	allowApp + `'Action':'kms:EnableKeyRotation'`:    "also name kms:DisableKeyRotation",
	denyApp + `'Action':'kms:Disable*'`:              "also name kms:EnableKeyRotation",
	denyApp + `'Action':'kms:ListGrants'`:            "also name kms:DescribeKey",
	allowApp + `'Action':'kms:GetKeyRotationStatus'`: "also name kms:DescribeKey",

	allowIf + `{'StringEquals':{'kms:ViaService':'s3'}}`:                 "kms:ViaService",
	allowIf + `{'StringEquals':{'kms:EncryptionContext:':'a'}}`:          "not supported",
	allowIf + `{'StringEquals':{'kms:EncryptionContext:a':'\u0024{a}'}}`: "variable",
	allowIf + `{'StringEqualsIfExists':{'aws:ResourceTag/a':'b'}}`:       "unknown operator",
	allowIf + `{'StringNotEquals':{'kms:EncryptionContext:a':'b'}}`:      "case",
	denyIf + `{'StringEquals':{'aws:ResourceTag/a':'b'}}`:                "case",
	denyIf + `{'Null':{'kms:EncryptionContext:a':true}}`:                 "String operator",
	denyIf + `{'StringEquals':{'kms:EncryptionContextKeys':'a'}}`:        "ForAnyValue",
	denyIf + `{'IpAddress':{'aws:SourceIp':'nowhere'}}`:                  "nowhere",
	denyIf + `{'IpAddress':{'aws:SourceIp':'::1','aws:sourceip':'::2'}}`: "twice",
	denyIf + `{'Bool':{'kms:GrantIsForAWSResource':true}}`:               "not supported",
	denyIf + `{'Bool':{}}`: "Condition",

	denyIf + `{'ForAnyValue:IpAddress':{'aws:SourceIp':'::1'}}`: "no other key takes them",

	allowIf + `{'ArnEquals':` + appARN + `}`:                                              "name the users in Principal",
	denyIf + `{'ArnNotEquals':` + appARN + `}`:                                            "one form only",
	denyAllIf + `{'ArnEquals':` + appARN + `}`:                                            "one form only",
	denyAllIf + `{'ArnNotLike':{'aws:PrincipalArn':'arn:aws:iam::000000000123:user/a*'}}`: "without wildcards",
	denyAllIf + `{'ArnNotLike':{'aws:PrincipalArn':'arn:aws:iam::000000000456:user/a'}}`:  "456",
	denyAllIf + `{'ArnNotLike':{'aws:PrincipalArn':'123'}}`:                               "neither",
	denyAllIf + `{'ArnNotLike':{'aws:PrincipalArn':[]}}`:                                  "aws:PrincipalArn",

	// A Deny that excepts some users must name the whole account as its Principal, and no user beside it.
	`'Effect':'Deny','Principal':{'AWS':['*','arn:aws:iam::000000000123:user/ann']},'Resource':'*','Action':'kms:Decrypt',
		'Condition':{'ArnNotEquals':` + appARN + `}`: "one form only",

	// The translation would omit this Allow for the whole account, but its misspelled Effect is still an error.
	`'Effect':'allow','Action':'kms:*',` + toRoot: "its Effect must be Allow or Deny",

	// The translation would omit these statements because they have no effect, but a malformed condition in them is
	// still an error.
	delegation + `,'Condition':5`:                                               "not a JSON object",
	delegation + `,'Condition':{'Nonsense':{'a':'b'}}`:                          "unknown operator",
	delegation + `,'Condition':{'Bool':5}`:                                      "not a JSON object",
	delegation + `,'Condition':{'Bool':{'a':null}}`:                             "must be a string",
	denyApp + `'Action':'kms:CreateGrant','Condition':{'ArnLike':{'a':[ {} ]}}`: "must be a string",
}

func TestRejectionNamesTheStatement(t *testing.T) {
	for statement, want := range rejected {
		_, err := Translate(document(delegation, statement), testKey)
		if err == nil || !strings.HasPrefix(err.Error(), "statement 2: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s:\ngot %v\nwant an error about statement 2 and %q", statement, err, want)
		}
	}
}

func TestDocumentMustBeOneJSONObject(t *testing.T) {
	const want = "it is not a JSON object"
	valid := document(delegation)
	for name, text := range map[string]string{
		"empty":            "",
		"in a list":        "[" + valid + "]",
		"no closing brace": strings.TrimSuffix(valid, "}"),
		"a second object":  valid + "{}",
	} {
		if _, err := Translate(text, testKey); err == nil || err.Error() != want {
			t.Errorf("%s: got the error %v, want %q", name, err, want)
		}
	}
}

// A document may name either version of AWS's policy language, or none. Version "1" is Meridian's own language.
func TestDocumentMayNameOnlyAnAWSVersion(t *testing.T) {
	withVersion := func(field string) string {
		return strings.Replace(document(delegation), `"Version":"2012-10-17",`, field, 1)
	}
	for _, field := range []string{`"Version":"2012-10-17",`, `"Version":"2008-10-17",`, ""} {
		if _, err := Translate(withVersion(field), testKey); err != nil {
			t.Errorf("with %#q, got the error %v, want none", field, err)
		}
	}
	const want = `its Version must be "2012-10-17"`
	for _, field := range []string{`"Version":"1",`, `"Version":2012,`} {
		if _, err := Translate(withVersion(field), testKey); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("with %#q, got the error %v, want %q", field, err, want)
		}
	}
}

func TestDocumentMayHaveOnlyLatin1AndWhiteSpace(t *testing.T) {
	withSid := func(sid string) string { return document(`'Sid':'` + sid + `',` + delegation) }
	if _, err := Translate("\t\r\n "+withSid("\u00ff"), testKey); err != nil {
		t.Errorf("with white space and the last character of Latin-1, got the error %v, want none", err)
	}
	const want = "it has a control character, or a character that is not in Latin-1"
	for _, sid := range []string{"\u0100", "\x1f", "\xff"} {
		if _, err := Translate(withSid(sid), testKey); err == nil || err.Error() != want {
			t.Errorf("with the Sid %+q, got the error %v, want %q", sid, err, want)
		}
	}
}

// An AWS key policy must contain the usual statement that allows the account everything, without conditions.
func TestDocumentMustDelegateEverything(t *testing.T) {
	for _, statement := range []string{
		allowApp + `'Action':'kms:*'`,
		`'Effect':'Allow','Action':'kms:Put*',` + toRoot,
		`'Effect':'Allow','NotAction':'kms:Decrypt',` + toRoot,
		`'Effect':'Deny','Action':'kms:*',` + toRoot,
		delegation + `,'Condition':{'Bool':{'aws:SecureTransport':true}}`,
	} {
		_, err := Translate(document(statement), testKey)
		if err == nil || !strings.Contains(err.Error(), "lacks") || !strings.Contains(err.Error(), keyPrincipalARN) {
			t.Errorf("%s: got %v, want an error about the missing delegation, with the alternative", statement, err)
		}
	}
}

// Every permission on keys must appear in the table named "equivalences", which maps AWS's policy actions to
// Meridian's. A permission that has no AWS equivalent must be listed in this test instead, so that none is forgotten.
func TestEveryPermissionOnKeysIsConsidered(t *testing.T) {
	considered := []string{"kms:SetDeletionProtection"}
	for _, e := range equivalences {
		considered = slices.Concat(considered, e.permissions, e.alsoDenied, e.alsoExcepted)
	}
	var existing []string
	for _, p := range policycatalog.PolicyCatalog().Permissions {
		if p.Resource == string(protocol.ResourceKey) {
			existing = append(existing, p.Action)
		}
	}
	if got, want := sortedSet(considered), sortedSet(existing); !slices.Equal(got, want) {
		t.Errorf("the equivalences name\n%v\nbut the permissions on keys are\n%v", got, want)
	}
}

// FuzzTranslate requires that a translated policy has valid statements, and allows no user that it does not name.
//
// It also checks WithCurrentUsers, which updates the user names in the original AWS document. That function must
// replace the names of renamed users, and change nothing else.
func FuzzTranslate(f *testing.F) {
	f.Add(Default("123"))
	for _, statements := range []map[string]string{accepted, rejected} {
		for statement := range statements {
			f.Add(document(delegation, statement))
		}
	}
	f.Fuzz(func(t *testing.T, original string) {
		translation, err := Translate(original, testKey)
		if err != nil {
			return
		}
		p, err := policycatalog.ParseKeyPolicy(translation.Policy)
		if err != nil {
			// Only an error in a statement is a bug here. Limits on the whole policy are left to Translate's caller.
			if strings.HasPrefix(err.Error(), "statement") {
				t.Fatalf("%s: %v", translation.Policy, err)
			}
			return
		}
		ids := map[string]string{}
		for _, user := range translation.Users {
			ids[user.Name] = "id-" + user.Name
		}
		if unresolved := p.Bind("123", ids); len(unresolved) > 0 {
			t.Errorf("%s denies nothing to %v", translation.Policy, unresolved)
		}
		stranger := policy.Request{User: "stranger", Action: "kms:Decrypt", Resource: "acs:kms:cn-a:123:key/k1"}
		if policy.Allowed(&stranger, nil, p) {
			t.Errorf("%s allows a user that it does not name", translation.Policy)
		}
		if shown, err := WithCurrentUsers(original, nil); shown != original {
			t.Errorf("without changes, %s is shown as %s, %v", original, shown, err)
		}
		changes := map[string]UserChange{}
		for name := range ids {
			changes[name] = UserChange{NewName: "renamed"}
		}
		shown, _ := WithCurrentUsers(original, changes)
		again, err := Translate(shown, testKey)
		if err != nil || slices.ContainsFunc(again.Users, func(u User) bool { return u.Name != "renamed" }) {
			t.Errorf("%s does not name the renamed users: %v", shown, err)
		}
	})
}
