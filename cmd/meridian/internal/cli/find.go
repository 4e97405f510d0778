package cli

import (
	"context"
	"fmt"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
)

// Sizes of what names a key on the command line.
const (
	minPrefix = 4   // of an id, in characters
	listPage  = 100 // the API's largest page
)

func isUUID(s string) bool {
	_, ok := crypto.ParseKeyID(s)
	return ok && len(s) == 36
}

// IsAliasRef says that a reference names an alias, by name or ARN.
func IsAliasRef(ref string) bool {
	return strings.HasPrefix(ref, "alias/") || strings.HasPrefix(ref, "acs:kms:") && strings.Contains(ref, ":alias/")
}

// isPrefix says that a reference can be the beginning of a key id.
func isPrefix(ref string) bool {
	return len(ref) >= minPrefix && len(ref) < 36 && strings.Trim(strings.ToLower(ref), "0123456789abcdef-") == ""
}

// KeyRef turns what was typed for a key into what the API takes: alias, id or
// ARN as they are, the unique beginning of an id into the id, on a terminal.
func (s *Session) KeyRef(ctx context.Context, ref string) (string, error) {
	switch {
	case IsAliasRef(ref), strings.HasPrefix(ref, "acs:kms:"), isUUID(ref):
		return ref, nil
	case isPrefix(ref) && s.interactive():
		return s.byPrefix(ctx, ref)
	case isPrefix(ref):
		return "", UsageError("%q is no whole key id; a unique beginning is enough only on a terminal", ref)
	}
	text := fmt.Sprintf("%q names no key: want alias/NAME, a key id or an ARN", ref)
	if _, err := s.Describe(ctx, "alias/"+ref); err == nil && !s.Explain {
		text += "; did you mean alias/" + ref + "?"
	}
	return "", UsageError("%s", text)
}

// KeyID is KeyRef for the actions that take no alias: the id behind it.
func (s *Session) KeyID(ctx context.Context, ref string) (string, error) {
	ref, err := s.KeyRef(ctx, ref)
	if err != nil || !IsAliasRef(ref) {
		return ref, err
	}
	k, err := s.Describe(ctx, ref)
	return k.ID, err
}

// Describe asks for one key.
func (s *Session) Describe(ctx context.Context, ref string) (Key, error) {
	var answer struct{ KeyMetadata KeyMetadata }
	resp, err := s.Send(ctx, protocol.ActionDescribeKey, map[string]string{"KeyId": ref}, &answer)
	k := answer.KeyMetadata.View(resp)
	if s.Explain {
		k.ID = ref
		if IsAliasRef(ref) {
			k.ID = Told("KeyId", ref)
		}
	}
	return k, err
}

// Find describes the key that was typed; ref is KeyRef of it.
func (s *Session) Find(ctx context.Context, text string) (ref string, k Key, err error) {
	ref, err = s.KeyRef(ctx, text)
	if err == nil {
		k, err = s.Describe(ctx, ref)
	}
	return ref, k, err
}

// byPrefix finds the one key whose id begins so.
func (s *Session) byPrefix(ctx context.Context, prefix string) (string, error) {
	prefix = strings.ToLower(prefix)
	var found []string
	err := s.EachKey(ctx, func(id, _ string) bool {
		if strings.HasPrefix(id, prefix) {
			found = append(found, id)
		}
		return len(found) < 5
	})
	switch {
	case err != nil:
		return "", err
	case s.Explain:
		return Told("KeyId", prefix+"…"), nil
	case len(found) == 0:
		return "", Fail(ExitNotFound, fmt.Errorf("no key id begins with %s; those there are: meridian key list", prefix))
	case len(found) > 1:
		return "", UsageError("%s is the beginning of several key ids: %s", prefix, strings.Join(found, ", "))
	}
	return found[0], nil
}
