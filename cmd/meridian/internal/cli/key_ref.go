package cli

import (
	"context"
	"fmt"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
)

const (
	minIDPrefixLen = 4   // the shortest prefix that may abbreviate a key id
	maxPageSize    = 100 // the largest PageSize that the API accepts
)

func isUUID(s string) bool {
	_, ok := crypto.ParseKeyID(s)
	return ok && len(s) == 36
}

// IsAliasRef reports whether a key reference is an alias name or an alias ARN.
func IsAliasRef(ref string) bool {
	return strings.HasPrefix(ref, "alias/") || strings.HasPrefix(ref, "acs:kms:") && strings.Contains(ref, ":alias/")
}

// isIDPrefix reports whether a key reference could be an abbreviated key id.
func isIDPrefix(ref string) bool {
	return len(ref) >= minIDPrefixLen && len(ref) < 36 && strings.Trim(strings.ToLower(ref), "0123456789abcdef-") == ""
}

// awsARN holds the parts of arn:aws:kms:REGION:ACCOUNT:RESOURCE.
type awsARN struct{ region, account, resource string }

func parseAWSARN(ref string) (_ awsARN, ok bool) {
	rest, ok := strings.CutPrefix(ref, "arn:aws:kms:")
	if !ok {
		rest, ok = strings.CutPrefix(ref, "arn:aws-cn:kms:")
	}
	region, rest, _ := strings.Cut(rest, ":")
	account, resource, complete := strings.Cut(rest, ":")
	return awsARN{region: region, account: account, resource: resource}, ok && complete
}

func (a awsARN) native() string { return "acs:kms:" + a.region + ":" + a.account + ":" + a.resource }

// WithoutRegion is like [protocol.WithoutRegion], and also accepts an AWS ARN.
func WithoutRegion(ref string) string {
	arn, isAWS := parseAWSARN(ref)
	if isAWS {
		ref = arn.native()
	}
	return protocol.WithoutRegion(ref)
}

// NativeKeyRef converts an AWS ARN to Meridian's form, and returns other text unchanged. An AWS ARN has only twelve
// digits of the account id, so the first conversion asks the region for the whole id. The ARN of another region or
// account keeps that region or account.
func (s *Session) NativeKeyRef(ctx context.Context, ref string) (string, error) {
	arn, isAWS := parseAWSARN(ref)
	if !isAWS {
		return ref, nil
	}
	if s.account == "" {
		account, _, err := s.Account(ctx)
		if err != nil {
			return "", err
		}
		s.account = account
	}
	if s.Explain {
		arn.account = Placeholder("AccountId", "GetCallerIdentity")
	} else if arn.account == protocol.AWSAccount(s.account) {
		arn.account = s.account
	}
	return arn.native(), nil
}

// KeyRef converts a key argument to a reference that the API accepts. It converts an AWS ARN, and returns an alias, id
// or native ARN unchanged, without checking that it exists. On a terminal, it also expands a unique prefix of a key id.
// Anything else is a usage error, for which KeyRef may call the region to suggest an alias.
func (s *Session) KeyRef(ctx context.Context, ref string) (string, error) {
	ref, err := s.NativeKeyRef(ctx, strings.TrimSpace(ref))
	if err != nil {
		return "", err
	}
	switch {
	case IsAliasRef(ref), strings.HasPrefix(ref, "acs:kms:"), isUUID(ref):
		return ref, nil
	case isIDPrefix(ref) && s.isInteractive():
		return s.findByIDPrefix(ctx, ref)
	case isIDPrefix(ref):
		return "", clierr.UsageError("%q is not a full key id; a unique prefix is accepted only in a terminal", ref)
	}
	text := fmt.Sprintf("%q does not identify a key: expected alias/NAME, a key id or an ARN", ref)
	if _, err := s.Probe().Describe(ctx, "alias/"+ref); err == nil && !s.Explain {
		text += "; did you mean alias/" + ref + "?"
	}
	return "", clierr.UsageError("%s", text)
}

// KeyID is like KeyRef for actions that do not accept aliases: it resolves an alias to its key's id, which needs the
// permission to describe the key. It returns a key's ARN unchanged.
func (s *Session) KeyID(ctx context.Context, ref string) (string, error) {
	ref, err := s.KeyRef(ctx, ref)
	if err != nil || !IsAliasRef(ref) {
		return ref, err
	}
	k, err := s.Describe(ctx, ref)
	return k.ID, err
}

// Describe fetches a key's metadata, without its aliases and usage. Under --explain-api, the result has only an ID,
// which is a placeholder if ref is an alias.
func (s *Session) Describe(ctx context.Context, ref string) (Key, error) {
	var body struct{ KeyMetadata KeyMetadata }
	resp, err := s.Send(ctx, protocol.ActionDescribeKey, map[string]string{"KeyId": ref}, &body)
	k := body.KeyMetadata.View(resp)
	if s.Explain {
		k.ID = ref
		if IsAliasRef(ref) {
			k.ID = Placeholder("KeyId", ref)
		}
	}
	return k, err
}

// Find resolves a key argument with KeyRef, and returns the reference and the key's metadata.
func (s *Session) Find(ctx context.Context, text string) (ref string, k Key, err error) {
	ref, err = s.KeyRef(ctx, text)
	if err == nil {
		k, err = s.Describe(ctx, ref)
	}
	return ref, k, err
}

// findByIDPrefix returns the only key id that starts with prefix. No match or several matches are an error. Under
// --explain-api it returns a placeholder.
func (s *Session) findByIDPrefix(ctx context.Context, prefix string) (string, error) {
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
		return Placeholder("KeyId", prefix+"…"), nil
	case len(found) == 0:
		return "", clierr.Fail(clierr.ExitNotFound,
			fmt.Errorf("no key id begins with %s; to list keys: meridian key list", prefix))
	case len(found) > 1:
		return "", clierr.UsageError("the prefix %s matches several key ids: %s", prefix, strings.Join(found, ", "))
	}
	return found[0], nil
}
