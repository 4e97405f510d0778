package awspolicy

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"meridian/store/policy"
)

// conditions holds the values of a Condition element, by operator and key.
type conditions map[string]object

// conditionKey is a condition key of AWS, with Meridian's name for it.
type conditionKey struct {
	aws, native string
	isPrefix    bool // the name of a tag or of a context entry follows
	isSet       bool // a request can have several values
}

// conditionKeys lists the keys that have an equivalent. Meridian's parser rejects the operators that it lacks.
var conditionKeys = []conditionKey{
	{aws: "aws:SourceIp", native: policy.KeySource},
	{aws: "aws:CurrentTime", native: policy.KeyTime},
	{aws: "aws:SecureTransport", native: policy.KeySecure},
	{aws: "aws:ResourceTag/", native: policy.KeyTag, isPrefix: true},
	{aws: "kms:EncryptionContext:", native: policy.KeyContext, isPrefix: true},
	{aws: "kms:EncryptionContextKeys", native: policy.KeyContextKeys, isSet: true},
}

// awsOperator matches the condition operators of AWS, including those that Meridian lacks.
var awsOperator = regexp.MustCompile(`^(For(AllValues|AnyValue):)?(String(Not)?(Equals(IgnoreCase)?|Like)|` +
	`(Numeric|Date)((Not)?Equals|(Less|Greater)Than(Equals)?)|Bool|BinaryEquals|(Not)?IpAddress|Arn(Not)?(Equals|Like)|` +
	`Null)(IfExists)?$`)

// checkConditionSyntax rejects a Condition that is not in AWS's grammar. It also applies to statements that need no
// translation, because GetKeyPolicy shows them.
func checkConditionSyntax(raw json.RawMessage) error {
	if raw == nil {
		return nil
	}
	byOperator, err := parseObject(raw)
	if err != nil {
		return fmt.Errorf("its Condition: %w", err)
	}
	isNoScalar := func(value json.RawMessage) bool { return strings.ContainsRune("{[n", rune(value[0])) }
	for _, operator := range slices.Sorted(maps.Keys(byOperator)) {
		if !awsOperator.MatchString(operator) {
			return fmt.Errorf("its Condition has the unknown operator %.64q", operator)
		}
		byKey, err := parseObject(byOperator[operator])
		if err != nil {
			return fmt.Errorf("its condition %.64q: %w", operator, err)
		}
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			if values := oneOrMany(byKey[key]); len(values) == 0 || slices.ContainsFunc(values, isNoScalar) {
				return fmt.Errorf("its condition %.64q: the value of %.64q must be a string, a number, a boolean or "+
					"a list of them", operator, key)
			}
		}
	}
	return nil
}

func translateConditions(raw json.RawMessage, isDeny bool) (conditions, error) {
	if raw == nil {
		return nil, nil
	}
	byOperator, err := parseObject(raw)
	if err != nil {
		return nil, fmt.Errorf("its Condition: %w", err)
	}
	all := conditions{}
	for _, operator := range slices.Sorted(maps.Keys(byOperator)) {
		all[operator], err = translateOperator(operator, byOperator[operator], isDeny)
		if err != nil {
			return nil, fmt.Errorf("its condition %.64q: %w", operator, err)
		}
	}
	return all, nil
}

// translateOperator translates the keys and values under one operator.
func translateOperator(operator string, raw json.RawMessage, isDeny bool) (object, error) {
	byKey, err := parseObject(raw)
	if err != nil {
		return nil, err
	}
	translated := object{}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		native, err := translateKey(operator, key, isDeny)
		switch {
		case err != nil:
			return nil, err
		case translated[native] != nil:
			return nil, fmt.Errorf("the key %.64q is given twice", key)
		case slices.ContainsFunc(oneOrMany(byKey[key]), hasVariable):
			return nil, fmt.Errorf("the value of %.64q has a policy variable, which Meridian does not replace", key)
		}
		translated[native] = byKey[key]
	}
	return translated, nil
}

// testContextEntry reports whether a condition is about an entry of the encryption context.
func (c conditions) testContextEntry() bool {
	for _, byKey := range c {
		for key := range byKey {
			if strings.HasPrefix(key, policy.KeyContext) {
				return true
			}
		}
	}
	return false
}

func hasVariable(value json.RawMessage) bool {
	var text string
	return json.Unmarshal(value, &text) == nil && strings.Contains(text, "${")
}

// translateKey returns Meridian's name for a condition key, if the operator treats it as AWS does.
func translateKey(operator, key string, isDeny bool) (string, error) {
	if strings.EqualFold(key, keyPrincipalARN) { // cutExceptions has taken those of a Deny
		return "", errors.New("name the users in Principal instead; " + onlyTheseUsers)
	}
	supported := []string{keyPrincipalARN}
	for _, k := range conditionKeys {
		supported = append(supported, k.aws)
		name, matches := k.match(key)
		if !matches {
			continue
		}
		if err := k.checkOperator(operator, key, isDeny); err != nil {
			return "", err
		}
		return k.native + name, nil
	}
	return "", fmt.Errorf("the key %.64q is not supported, only %s", key, strings.Join(supported, ", "))
}

// match reports whether a policy's key is k, in any case. For a prefix, it returns the name that must follow.
func (k conditionKey) match(key string) (name string, matches bool) {
	if !k.isPrefix {
		return "", len(key) == len(k.aws) && strings.EqualFold(key, k.aws)
	}
	if len(key) <= len(k.aws) {
		return "", false
	}
	return key[len(k.aws):], strings.EqualFold(key[:len(k.aws)], k.aws)
}

// checkOperator rejects an operator with which Meridian would treat the key differently from AWS.
func (k conditionKey) checkOperator(operator, key string, isDeny bool) error {
	isSetOperator := strings.Contains(operator, ":")
	if k.isSet && !isSetOperator || !k.isSet && isSetOperator {
		return fmt.Errorf("%s needs ForAnyValue: or ForAllValues:, and no other key takes them", policy.KeyContextKeys)
	}
	if !k.isPrefix {
		return nil
	}
	if !strings.HasPrefix(operator, "String") {
		return fmt.Errorf("%.64q needs a String operator", key)
	}
	// A request can spell the name in another case. AWS then finds the entry, but Meridian treats it as absent, so that
	// only a negated operator holds. That must never make an Allow apply, or stop a Deny from applying.
	isNegated := strings.Contains(operator, "Not")
	widensAllow := !isDeny && isNegated
	narrowsDeny := isDeny && !isNegated
	if widensAllow || narrowsDeny {
		return fmt.Errorf("AWS ignores the case of the name in %.64q and Meridian does not, so this would allow "+
			"more; use an Allow without Not in the operator, or a Deny with it", key)
	}
	return nil
}

// isOnlyForAWSServices recognizes the condition of the statement about grants that AWS's console writes. No request to
// Meridian satisfies it.
func isOnlyForAWSServices(raw json.RawMessage) bool {
	byOperator, errOperators := parseObject(raw)
	byKey, errKeys := parseObject(byOperator["Bool"])
	values := oneOrMany(byKey["kms:GrantIsForAWSResource"])
	return errOperators == nil && errKeys == nil && len(values) == 1 && strings.Trim(string(values[0]), `"`) == "true"
}
