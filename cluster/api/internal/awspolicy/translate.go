// Package awspolicy translates the key policies of AWS KMS into Meridian's policy language.
//
// The two differ in one principle. At AWS, users' own policies count only as far as the key policy delegates to the
// account. In Meridian they always count. A document must therefore delegate everything, and its other statements can
// allow more to named users, or deny. [Translate] rejects every statement whose meaning it cannot keep.
package awspolicy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
	"meridian/store/policy"
)

// Key describes the key that a document is meant for.
type Key struct {
	ID      string          // empty if the key is being created
	Regions []policy.Naming // this region, and then its partner if it has one
}

// Translation is an AWS key policy and its equivalent.
type Translation struct {
	Original string
	Policy   string // in Meridian's language
	Users    []User // the caller of Translate must check that they exist
	// PartnerStatement names the first statement with the partner's region or account, or is empty. The caller of
	// Translate must then check that the key is paired.
	PartnerStatement string
}

// User is a user that a statement names.
type User struct {
	Name      string
	Statement string // names the statement in an error
	InPartner bool   // the ARN has the partner's account, so the user must be paired
}

// statement is a statement in Meridian's language.
type statement struct {
	Sid          string
	Effect       string
	Principal    struct{ RAM []string } `json:",omitzero"`
	NotPrincipal struct{ RAM []string } `json:",omitzero"`
	Action       []string               `json:",omitempty"`
	NotAction    []string               `json:",omitempty"`
	Resource     string
	Condition    conditions `json:",omitempty"`
}

// translator holds the state of one call of Translate.
type translator struct {
	Key
	result     Translation
	statements []statement
	delegates  bool // a statement allows the account everything
}

// Translate translates a key policy. Its errors are sentence fragments for the policy's author.
func Translate(document string, key Key) (*Translation, error) {
	statements, err := splitStatements(document)
	if err != nil {
		return nil, err
	}
	account := key.Regions[0].Account
	delegation := statement{Sid: "default", Effect: "Allow", Action: []string{"kms:*"}, Resource: "*"}
	delegation.Principal.RAM = []string{policy.RootARN(account)}
	t := translator{Key: key, statements: []statement{delegation}}
	for i, raw := range statements {
		if err := t.translateStatement(i+1, raw); err != nil {
			return nil, fmt.Errorf("%s: %w", statementName(i+1, raw), err)
		}
	}
	if !t.delegates {
		return nil, fmt.Errorf("it lacks a statement that allows kms:* to %s without a condition; "+
			"Meridian always applies users' own policies, and only a Deny can restrict them: %s", rootARN(account),
			onlyTheseUsers)
	}
	t.result.Original = document
	t.result.Policy, err = encode(t.statements...)
	if err != nil {
		return nil, err
	}
	return &t.result, nil
}

// splitStatements validates the top level of a document and returns its statements, unparsed.
func splitStatements(document string) ([]json.RawMessage, error) {
	isForbidden := func(r rune) bool { return r > 0xff || r < ' ' && !strings.ContainsRune("\t\r\n", r) }
	if strings.ContainsFunc(document, isForbidden) {
		return nil, errors.New("it has a control character, or a character that is not in Latin-1")
	}
	top, err := parseObject([]byte(document), "Version", "Id", "Statement")
	if err != nil {
		return nil, err
	}
	if top["Version"] != nil && !slices.Contains([]string{"2012-10-17", "2008-10-17"}, top.text("Version")) {
		return nil, errors.New(`its Version must be "2012-10-17"; ` +
			"set a policy in Meridian's own language with meridian key policy put")
	}
	return oneOrMany(top["Statement"]), nil
}

// statementName names a statement by its position and its Sid.
func statementName(number int, raw json.RawMessage) string {
	name := "statement " + strconv.Itoa(number)
	if o, err := parseObject(raw); err == nil && o.text("Sid") != "" {
		name += fmt.Sprintf(" (%.64q)", o.text("Sid"))
	}
	return name
}

// translateStatement adds the equivalent of a statement, unless the statement can have no effect here.
func (t *translator) translateStatement(number int, raw json.RawMessage) error {
	o, err := parseObject(raw, "Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Resource", "Condition")
	if err != nil {
		return err
	}
	if o["NotPrincipal"] != nil {
		return errors.New("NotPrincipal is not supported: " + onlyTheseUsers)
	}
	s := statement{Sid: "AWSStatement" + strconv.Itoa(number), Effect: o.text("Effect"), Resource: "*"}
	isDeny := s.Effect == "Deny"
	if !isDeny && s.Effect != "Allow" {
		return errors.New("its Effect must be Allow or Deny")
	}
	who, errPrincipal := t.parsePrincipal(o["Principal"], isDeny)
	actions, errActions := parseActions(o, isDeny)
	isInPartner, errResource := t.parseResource(o["Resource"])
	if err := cmp.Or(errPrincipal, errActions, errResource, checkConditionSyntax(o["Condition"])); err != nil {
		return err
	}
	var except principals
	if isDeny {
		except, o["Condition"], err = t.cutExceptions(who, o["Condition"])
		if err != nil {
			return err
		}
	}
	if who.namesPartner || except.namesPartner || isInPartner {
		t.result.PartnerStatement = cmp.Or(t.result.PartnerStatement, statementName(number, raw))
	}
	s.Principal.RAM = t.addUsers(who.users, statementName(number, raw))
	if who.account {
		s.Principal.RAM = append(s.Principal.RAM, policy.RootARN(t.Regions[0].Account))
	}
	if except.users != nil { // an exception for root needs no translation, because no policy restricts root
		s.Principal.RAM = nil
		s.NotPrincipal.RAM = t.addUsers(except.users, statementName(number, raw))
	}
	if who.account && !isDeny && o["Condition"] == nil && actions.coversEveryPermission() {
		t.delegates = true
	}
	if !isDeny && (len(who.users) == 0 || isOnlyForAWSServices(o["Condition"])) {
		return nil // it adds nothing to the delegation, with which every translation starts
	}
	s.Action, s.NotAction, err = actions.permissions(isDeny)
	if err != nil || s.Action == nil && s.NotAction == nil {
		return err
	}
	s.Condition, err = translateConditions(o["Condition"], isDeny)
	if err != nil {
		return err
	}
	if !isDeny && s.Condition.testContextEntry() {
		s.Action = withContext(s.Action)
	}
	t.statements = append(t.statements, s)
	return validate(s)
}

// addUsers notes that a statement names users, and returns their ARNs in Meridian's language.
func (t *translator) addUsers(users []User, statement string) (arns []string) {
	for _, user := range users {
		user.Statement = statement
		t.result.Users = append(t.result.Users, user)
		arns = append(arns, policy.UserARN(t.Regions[0].Account, user.Name))
	}
	return arns
}

// parseResource requires that each entry of a Resource names the key, and reports whether any names it only in the
// partner.
func (t *translator) parseResource(raw json.RawMessage) (isInPartner bool, _ error) {
	resources, err := parseStrings("Resource", raw)
	for _, resource := range resources {
		namesKey := func(n policy.Naming) bool {
			arn := strings.Replace(resource, "arn:aws-cn:", "arn:aws:", 1)
			arn = strings.Replace(arn, ":kms:*:", ":kms:"+n.Region+":", 1)
			return arn == protocol.AWSKeyARN(n.Region, n.Account, "*") ||
				t.ID != "" && arn == protocol.AWSKeyARN(n.Region, n.Account, t.ID)
		}
		switch {
		case resource == "*", namesKey(t.Regions[0]):
		case slices.ContainsFunc(t.Regions[1:], namesKey):
			isInPartner = true
		default:
			return false, fmt.Errorf(`its Resource %.128q is neither "*" nor the ARN of this key`, resource)
		}
	}
	return isInPartner, err
}

// validate finds the faults that only Meridian's parser knows, such as an invalid address in a condition.
func validate(s statement) error {
	document, err := encode(s)
	if err != nil {
		return err
	}
	_, err = policycatalog.ParseKeyPolicy(document)
	return cmp.Or(errors.Unwrap(err), err) // without the parser's number for the statement
}

func encode(statements ...statement) (string, error) {
	list, err := json.Marshal(statements)
	return `{"Version":"1","Statement":` + string(list) + "}", err
}
