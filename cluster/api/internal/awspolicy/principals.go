package awspolicy

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"meridian/cluster/protocol"
	"meridian/store/policy"
)

// principals are the callers to which a statement applies.
type principals struct {
	account      bool
	users        []User // without Statement
	namesPartner bool   // an entry has the partner's account
}

// principalForm matches an account, or the ARN of an account or a user. A workload's role is a user too.
var principalForm = regexp.MustCompile(`^(?:(\d+)|arn:aws(?:-cn)?:iam::(\d+):(?:root|(?:user|role)/([\w.@-]+)))$`)

// unknownAccountRoot matches the principal that Terraform's provider writes if it has not asked for the account's id.
var unknownAccountRoot = regexp.MustCompile(`^arn:aws(?:-cn)?:iam:::root$`)

func rootARN(account string) string { return "arn:aws:iam::" + protocol.AWSAccount(account) + ":root" }

func (t *translator) parsePrincipal(raw json.RawMessage, isDeny bool) (who principals, _ error) {
	if string(raw) != `"*"` {
		o, err := parseObject(raw, "AWS")
		if err != nil {
			return who, fmt.Errorf(`its Principal must be {"AWS":[...]}: %w`, err)
		}
		raw = o["AWS"]
	}
	entries, err := parseStrings("Principal", raw)
	for _, entry := range entries {
		parts := principalForm.FindStringSubmatch(entry)
		switch {
		case entry == "*" && isDeny, unknownAccountRoot.MatchString(entry):
			who.account = true
		case entry == "*":
			return who, errors.New(`a key policy cannot allow the Principal "*"; name each user, or attach policies to them`)
		case parts == nil || !t.isOwnAccount(parts[1]+parts[2]):
			return who, fmt.Errorf("its Principal %.128q is neither %s nor a user/NAME or role/NAME of that account",
				entry, rootARN(t.Regions[0].Account))
		default:
			who.add(parts[3], !hasAccount(t.Regions[0], parts[1]+parts[2]))
		}
	}
	return who, err
}

const keyPrincipalARN = "aws:PrincipalArn"

// onlyTheseUsers is the advice for an author who wants to reserve a key.
const onlyTheseUsers = `to reserve a key for some users, add a Deny with "Principal":"*" and ` +
	`"Condition":{"ArnNotEquals":{"` + keyPrincipalARN + `":[the users' ARNs]}}`

// exceptingOperators mean "none of these", as long as the values have no wildcards.
var exceptingOperators = []string{"ArnNotEquals", "ArnNotLike", "StringNotEquals", "StringNotLike"}

// cutExceptions removes the tests of aws:PrincipalArn from the Condition of a Deny, which has passed
// checkConditionSyntax. It returns the callers that they except, and the other conditions.
func (t *translator) cutExceptions(
	who principals, raw json.RawMessage,
) (except principals, rest json.RawMessage, _ error) {
	var byOperator map[string]object
	if raw == nil || json.Unmarshal(raw, &byOperator) != nil {
		return except, raw, nil
	}
	for _, operator := range slices.Sorted(maps.Keys(byOperator)) {
		byKey := byOperator[operator]
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			if !strings.EqualFold(key, keyPrincipalARN) {
				continue
			}
			if !who.account || who.users != nil || !slices.Contains(exceptingOperators, operator) {
				return except, nil, errors.New(keyPrincipalARN + " works in one form only: " + onlyTheseUsers)
			}
			if err := t.parseExceptions(byKey[key], &except); err != nil {
				return except, nil, err
			}
			delete(byKey, key)
			if len(byKey) == 0 {
				delete(byOperator, operator)
			}
		}
	}
	if !except.account && except.users == nil {
		return except, raw, nil
	}
	rest, err := json.Marshal(byOperator)
	return except, rest, err
}

// parseExceptions adds the values of aws:PrincipalArn to except.
func (t *translator) parseExceptions(raw json.RawMessage, except *principals) error {
	arns, err := parseStrings(keyPrincipalARN, raw)
	for _, arn := range arns {
		if unknownAccountRoot.MatchString(arn) {
			except.account = true
			continue
		}
		parts := principalForm.FindStringSubmatch(arn)
		if parts == nil || !t.isOwnAccount(parts[2]) {
			return fmt.Errorf("its %s %.128q is neither %s nor a user/NAME or role/NAME of that account, without wildcards",
				keyPrincipalARN, arn, rootARN(t.Regions[0].Account))
		}
		except.add(parts[3], !hasAccount(t.Regions[0], parts[2]))
	}
	return err
}

// add adds a user, or the account if name is empty.
func (who *principals) add(name string, inPartner bool) {
	who.namesPartner = who.namesPartner || inPartner
	if name == "" {
		who.account = true
	} else {
		who.users = append(who.users, User{Name: name, InPartner: inPartner})
	}
}

// isOwnAccount also accepts the partner's account, because a paired key has one document in both regions.
func (k Key) isOwnAccount(account string) bool {
	return slices.ContainsFunc(k.Regions, func(n policy.Naming) bool { return hasAccount(n, account) })
}

func hasAccount(n policy.Naming, account string) bool {
	return account == n.Account || account == protocol.AWSAccount(n.Account)
}

// Default returns the document that AWS gives a key that is created without a policy.
func Default(account string) string {
	return `{"Version":"2012-10-17","Id":"key-default-1","Statement":[{"Sid":"Enable IAM User Permissions",` +
		`"Effect":"Allow","Principal":{"AWS":"` + rootARN(account) + `"},"Action":"kms:*","Resource":"*"}]}`
}

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// UserChange records that a user was renamed or deleted after a policy named it. The zero value means no change.
type UserChange struct {
	NewName   string // set if the user was renamed
	DeletedID string // set if the user was deleted
}

// WithCurrentUsers updates the principals of a document that [Translate] has accepted, and keeps all other text. As at
// AWS, a renamed user appears under its new name, and a deleted one as its id, so that the document does not seem to
// allow a later user of the same name. The Principal of a Deny keeps the name of a deleted user, because it applies to
// such a later user. Its exceptions do not. changes is indexed by the names in the document.
func WithCurrentUsers(document string, changes map[string]UserChange) (string, error) {
	statements, err := splitStatements(document)
	if err != nil {
		return "", err
	}
	var done strings.Builder
	rest := document
	for _, raw := range statements {
		o, err := parseObject(raw)
		if err != nil {
			return "", err
		}
		before, after, _ := strings.Cut(rest, string(raw))
		text := withCurrentNames(string(raw), o["Principal"], o.text("Effect") == "Deny", changes)
		for _, arns := range principalARNs(o["Condition"]) {
			text = withCurrentNames(text, arns, false, changes)
		}
		done.WriteString(before + text)
		rest = after
	}
	return done.String() + rest, nil
}

// principalARNs returns the values of aws:PrincipalArn in a Condition, as they are written.
func principalARNs(condition json.RawMessage) (values []json.RawMessage) {
	var byOperator map[string]object
	_ = json.Unmarshal(condition, &byOperator) // a statement need not have a Condition
	for _, byKey := range byOperator {
		for key, value := range byKey {
			if strings.EqualFold(key, keyPrincipalARN) {
				values = append(values, value)
			}
		}
	}
	return values
}

// withCurrentNames updates the users in one value of a statement.
func withCurrentNames(
	statement string, value json.RawMessage, keepsDeleted bool, changes map[string]UserChange,
) string {
	current := jsonString.ReplaceAllStringFunc(string(value), func(literal string) string {
		return currentPrincipal(literal, keepsDeleted, changes)
	})
	return strings.Replace(statement, string(value), current, 1)
}

// currentPrincipal updates a JSON string if it is the ARN of a user that has changed.
func currentPrincipal(literal string, keepsDeleted bool, changes map[string]UserChange) string {
	var arn string
	if json.Unmarshal([]byte(literal), &arn) != nil {
		return literal
	}
	prefix, name, _ := strings.Cut(arn, "/")
	switch change := changes[name]; {
	case change.NewName != "":
		return strconv.Quote(prefix + "/" + change.NewName)
	case change.DeletedID != "" && !keepsDeleted:
		return strconv.Quote("deleted-user-" + change.DeletedID)
	}
	return literal
}
