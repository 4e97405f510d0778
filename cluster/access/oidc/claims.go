package oidc

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/store/workload"
)

// Require returns an error unless the token has a claim, which has the form NAME=VALUE. A list must hold the value. A
// boolean or a number must have it as its JSON text. Any other type, and a missing claim, match nothing.
func (t *Token) Require(claim string) error {
	name, wanted, _ := strings.Cut(claim, "=")
	value, exists := t.all[name]
	if !exists {
		return t.errMissing(name)
	}
	var items []json.RawMessage
	if json.Unmarshal(value, &items) != nil {
		items = []json.RawMessage{value}
	}
	if !slices.ContainsFunc(items, func(item json.RawMessage) bool { return isValue(item, wanted) }) {
		return fmt.Errorf("the trust requires %s, but the token's claim is %.200s", claim, value)
	}
	return nil
}

func isValue(value json.RawMessage, wanted string) bool {
	switch value[0] {
	case '"':
		var text string
		return json.Unmarshal(value, &text) == nil && text == wanted
	case '{', '[', 'n':
		return false
	}
	return string(value) == wanted
}

func (t *Token) errMissing(claim string) error {
	var referenced map[string]string
	if json.Unmarshal(t.all["_claim_names"], &referenced) == nil && referenced[claim] != "" {
		return fmt.Errorf("the token has only a reference in place of the claim %s, as from Entra for a member of "+
			"more than 200 groups: use an app role", claim)
	}
	return fmt.Errorf("the token has no claim %s", claim)
}

// Name returns the value of a claim that names the token's person. Many providers let people enter any e-mail address,
// so the claim email counts only if the provider has verified it.
func (t *Token) Name(claim string) (name string, _ error) {
	value, exists := t.all[claim]
	switch {
	case !exists:
		return "", t.errMissing(claim)
	case json.Unmarshal(value, &name) != nil:
		return "", fmt.Errorf("the token's claim %s is not a string", claim)
	case claim == "email" && t.Require("email_verified=true") != nil:
		return "", errors.New("the token's e-mail address is not verified: its claim email_verified must be true")
	}
	if err := workload.CheckName(name); err != nil {
		return "", fmt.Errorf("the token's claim %s is invalid: %w", claim, err)
	}
	return name, nil
}
