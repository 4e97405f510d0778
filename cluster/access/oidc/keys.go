package oidc

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/store/storepb"
	"meridian/store/workload"
)

// maxSkippedLines limits how many skipped keys are described, because a document can hold thousands.
const maxSkippedLines = 10

// KeySet is the content of a well-formed JSON Web Key Set.
type KeySet struct {
	// Keys are the usable keys for RS256 and ES256, in a fixed order. There may be none.
	Keys []*storepb.IssuerKey
	// Skipped says which signing keys are unusable, and why. Keys for other purposes, such as encryption, are not
	// listed.
	Skipped []string

	hasSecret bool
}

// ParseKeys reads a JSON Web Key Set. It skips the keys that it cannot use, as RFC 7517 advises in section 5, and
// fails only if the document is no such set. It quotes nothing but key ids, because the document may hold a secret by
// mistake.
func ParseKeys(document []byte) (*KeySet, error) {
	var listed struct {
		Keys []json.RawMessage `json:"keys"`
	}
	document = bytes.TrimPrefix(document, []byte("\uFEFF"))
	isObject := func(entry json.RawMessage) bool { return entry[0] == '{' }
	err := json.Unmarshal(document, &listed)
	if err != nil || listed.Keys == nil || len(listed.Keys) > 0 && !slices.ContainsFunc(listed.Keys, isObject) {
		return nil, errors.New(`it is not a JSON Web Key Set, which has the form {"keys": [...]}`)
	}
	set := new(KeySet)
	unusable := 0
	isExposed := map[string]bool{} // by public key
	for i, text := range listed.Keys {
		key, err := parseWebKey(text)
		switch {
		case err == nil:
			set.Keys = append(set.Keys, key)
		case !errors.Is(err, errOtherPurpose):
			set.hasSecret = set.hasSecret || errors.Is(err, errSecretKey)
			isExposed[string(key.Public)] = true
			unusable++
			if unusable <= maxSkippedLines {
				set.Skipped = append(set.Skipped, fmt.Sprintf("%s %v", keyLabel(i, key.Id), err))
			}
		}
	}
	if unusable > maxSkippedLines {
		set.Skipped = append(set.Skipped, fmt.Sprintf("%d more cannot be used", unusable-maxSkippedLines))
	}
	// Anyone can sign with a key whose private part is published, even if the set lists it again without that part.
	set.Keys = slices.DeleteFunc(set.Keys, func(k *storepb.IssuerKey) bool { return isExposed[string(k.Public)] })
	slices.SortFunc(set.Keys, compareKeys)
	return set, nil
}

// ParseUploadedKeys is like ParseKeys, but also rejects a set with a secret key, because the wrong file was uploaded.
func ParseUploadedKeys(document []byte) (*KeySet, error) {
	set, err := ParseKeys(document)
	if err == nil && set.hasSecret {
		return nil, errors.New("it contains a secret key: use only public keys")
	}
	return set, err
}

func keyLabel(index int, id string) string {
	if id == "" {
		return fmt.Sprintf("key %d", index+1)
	}
	return fmt.Sprintf("key %d (%.64q)", index+1, id)
}

func compareKeys(a, b *storepb.IssuerKey) int {
	return cmp.Or(cmp.Compare(a.Id, b.Id), bytes.Compare(a.Public, b.Public))
}

// CheckCount returns an error if the set has no usable key, or more than an issuer can store.
func (s *KeySet) CheckCount() error {
	const none = "the set has no signing key for RS256 or ES256"
	switch {
	case len(s.Keys) > workload.MaxKeys:
		return fmt.Errorf("the set has more than %d keys", workload.MaxKeys)
	case len(s.Keys) > 0:
		return nil
	case len(s.Skipped) > 0:
		return errors.New(none + ": " + strings.Join(s.Skipped, "; "))
	}
	return errors.New(none)
}

// limit skips the keys that an issuer cannot store. It prefers the keys that are stored already, which may be in use.
func (s *KeySet) limit(stored []*storepb.IssuerKey) {
	excess := len(s.Keys) - workload.MaxKeys
	if excess <= 0 {
		return
	}
	var known, added []*storepb.IssuerKey
	for _, k := range s.Keys {
		if slices.ContainsFunc(stored, func(other *storepb.IssuerKey) bool { return compareKeys(k, other) == 0 }) {
			known = append(known, k)
		} else {
			added = append(added, k)
		}
	}
	s.Keys = slices.Concat(known, added)[:workload.MaxKeys]
	slices.SortFunc(s.Keys, compareKeys)
	s.Skipped = append(s.Skipped, fmt.Sprintf("the set exceeds the limit of %d keys by %d", workload.MaxKeys, excess))
}
