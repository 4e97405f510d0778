package actions

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

const (
	arnPrefix   = "acs:kms:"
	aliasPrefix = "alias/"
	keyPrefix   = "key/"
	// maxAliasChars bounds the part of an alias after alias/ (see Alibaba Cloud's 2018 page on CreateAlias).
	maxAliasChars = 255
)

// keyRef is a parsed reference to a key: an ID, an alias, or the ARN of either.
type keyRef struct {
	kind   refKind
	id     crypto.KeyID // set for RefID
	alias  string       // set for RefAlias; includes the prefix alias/
	text   string       // as the request sent it
	region string       // set for RefOtherRegion
}

type refKind uint8

const (
	refInvalid      refKind = iota // not a valid reference
	refID                          // a key id, or the ARN of one
	refAlias                       // an alias or its ARN; the characters are not validated
	refOtherRegion                 // an ARN of another region
	refOtherAccount                // an ARN of another account
)

// parseKeyRef parses a key ID, key ARN, alias or alias ARN, relative to the given region and account.
func parseKeyRef(text, region, account string) keyRef {
	name := keyRef{text: text}
	rest := text
	if arn, ok := strings.CutPrefix(text, arnPrefix); ok {
		arnRegion, after, ok1 := strings.Cut(arn, ":")
		arnAccount, resource, ok2 := strings.Cut(after, ":")
		isID := strings.HasPrefix(resource, keyPrefix)
		if !ok1 || !ok2 || !isID && !strings.HasPrefix(resource, aliasPrefix) {
			return name
		}
		switch {
		case arnRegion != region:
			name.kind = refOtherRegion
			name.region = arnRegion
			return name
		case arnAccount != account:
			name.kind = refOtherAccount
			return name
		}
		rest = strings.TrimPrefix(resource, keyPrefix)
		if isID && strings.HasPrefix(rest, aliasPrefix) {
			return name // key/alias/...
		}
	}
	if strings.HasPrefix(rest, aliasPrefix) {
		name.kind = refAlias
		name.alias = rest
		return name
	}
	if id, ok := crypto.ParseKeyID(rest); ok {
		name.kind = refID
		name.id = id
	}
	return name
}

// isAlias reports whether a text has the form of an alias or of the ARN of one.
func isAlias(text string) bool {
	if arn, ok := strings.CutPrefix(text, arnPrefix); ok {
		_, after, _ := strings.Cut(arn, ":")
		_, text, _ = strings.Cut(after, ":")
	}
	return strings.HasPrefix(text, aliasPrefix)
}

// isAliasName applies ^alias/[A-Za-z0-9_/-]{1,255}$.
func isAliasName(text string) bool {
	name, ok := strings.CutPrefix(text, aliasPrefix)
	if !ok || name == "" || len(name) > maxAliasChars {
		return false
	}
	for i := range len(name) {
		switch c := name[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '_', c == '/', c == '-':
		default:
			return false
		}
	}
	return true
}

// keyRefParam parses a parameter that refers to a key.
func (c *Call) keyRefParam(param string) keyRef {
	return parseKeyRef(c.Params.Value(param), c.service.cfg.RegionID, c.service.cfg.Account)
}

// findKey finds the key that a parameter refers to, and checks the permission on it. The alias and the key are read
// from the same view. If there is no such key, the permission is checked on the name as sent, so that only an
// authorized caller learns that the key does not exist.
func (c *Call) findKey(v *store.View, param string, permission protocol.Permission) (*store.Key, error) {
	name := c.keyRefParam(param)
	switch name.kind {
	case refAlias:
		id, err := c.resolveAlias(v, name.alias, permission.Action)
		if err != nil {
			return nil, err
		}
		c.Record.Named(id)
		if err := c.authorizeKey(v, permission.Action, id, name.alias); err != nil {
			return nil, err
		}
		return c.loadKey(v, id)
	case refID:
		return c.findKeyByID(v, name.id, permission.Action)
	}
	return nil, c.errUnresolvableRef(v, name, param, permission.Action)
}

// findKeyByID checks the permission on a key, whether or not it exists, and then reads the key.
func (c *Call) findKeyByID(v *store.View, id crypto.KeyID, action string) (*store.Key, error) {
	c.Record.Named(id)
	if err := c.authorizeKey(v, action, id, ""); err != nil {
		return nil, err
	}
	return c.loadKey(v, id)
}

// loadKey reads a key without checking any permission.
func (c *Call) loadKey(v *store.View, id crypto.KeyID) (*store.Key, error) {
	k, err := v.Key(id)
	if errors.Is(err, store.ErrKeyNotFound) {
		return nil, c.errKeyNotFound(id.String())
	}
	return k, err
}

// resolveAlias returns the ID of the key behind an alias. If the alias does not exist, it checks the permission on the
// alias's ARN before it reports that.
func (c *Call) resolveAlias(v *store.View, alias, action string) (crypto.KeyID, error) {
	err := store.ErrAliasNotFound
	var id crypto.KeyID
	if isAliasName(alias) {
		c.Record.Alias = alias
		id, err = v.Alias(alias)
	}
	if errors.Is(err, store.ErrAliasNotFound) {
		err := c.authorize(v, action, c.ARN("", alias))
		if err != nil && c.Denial != nil { // the same response as for an alias that exists
			c.Denial.Resource = excerpt(keyBehind(alias)) + " (there is no such alias)"
			return id, c.errDenied(action, keyBehind(alias))
		}
		if err != nil {
			return id, err
		}
		return id, c.errAliasNotFound(alias)
	}
	return id, err
}

// authorizeKeyWrite returns the key ID in a parameter of a write, and checks the permission on that key. Aliases are
// not accepted. Whether the key exists is decided when the command is applied.
func (c *Call) authorizeKeyWrite(ctx context.Context, param string, permission protocol.Permission) (crypto.KeyID, error) {
	name := c.keyRefParam(param)
	return name.id, c.authorizeKeyRefWrite(ctx, name, param, permission.Action)
}

// authorizeKeyRefWrite is like AuthorizeKeyWrite for a reference that is already parsed.
func (c *Call) authorizeKeyRefWrite(ctx context.Context, name keyRef, param, action string) error {
	if name.kind == refID {
		c.Record.Named(name.id)
	}
	return c.withAuthView(ctx, func(v *store.View) error {
		if name.kind != refID {
			return c.errUnresolvableRef(v, name, param, action)
		}
		return c.authorizeKey(v, action, name.id, "")
	})
}

// errUnresolvableRef returns the error for a reference that cannot name a key of this region. Unless it points to
// another region, the permission is checked first, on the name as sent.
func (c *Call) errUnresolvableRef(v *store.View, name keyRef, param, action string) error {
	if name.kind == refOtherRegion {
		return c.errWrongRegion(param, name.region)
	}
	resource := name.text
	if name.kind == refInvalid {
		resource = c.ARN(keyPrefix, name.text)
	}
	if err := c.authorize(v, action, resource); err != nil {
		if c.Denial != nil && name.kind == refInvalid { // the text may be a secret sent in the wrong parameter
			c.Denial.Resource = c.ARN(keyPrefix, "(no key id)")
		}
		return err
	}
	return c.errKeyNotFound(name.text)
}

var plainName = regexp.MustCompile(`^[\w.-]{1,64}$`)

// quoted prepares untrusted text for a message. It adds quotes unless the text is a simple name such as cn-hangzhou.
func quoted(text string) string {
	if plainName.MatchString(text) {
		return text
	}
	return `"` + text + `"`
}

// errWrongRegion rejects a parameter that names a key, alias or ciphertext of another region.
func (c *Call) errWrongRegion(param, owner string) *wire.Error {
	local := c.service.cfg.RegionID
	e := wire.NewError(protocol.CodeInvalidParameterWrongRegion, param, quoted(owner), local)
	return e.With(protocol.ErrorDetails{Parameter: param, Region: local, OwnerRegion: owner})
}

// ARN returns acs:kms:REGION:ACCOUNT: followed by kind and name.
func (c *Call) ARN(kind, name string) string {
	return arnPrefix + c.service.cfg.RegionID + ":" + c.service.cfg.Account + ":" + kind + name
}

// keyARN returns a key's ARN. The string is in the call's scratch space, so it is valid only until the action returns.
func (c *Call) keyARN(id crypto.KeyID) string {
	region := c.service.cfg.RegionID
	account := c.service.cfg.Account
	b := c.Scratch(len(arnPrefix) + len(region) + len(account) + len("::") + len(keyPrefix) + keyIDChars)
	b = append(b, arnPrefix...)
	b = append(b, region...)
	b = append(b, ':')
	b = append(b, account...)
	b = append(b, ':')
	b = append(b, keyPrefix...)
	return wire.StringOf(id.AppendTo(b))
}

// keyIDChars is the length of a UUID as text.
const keyIDChars = 36

func (c *Call) errKeyNotFound(id string) *wire.Error {
	return wire.NewError(protocol.CodeForbiddenKeyNotFound, id, c.service.cfg.RegionID)
}

func (c *Call) errAliasNotFound(alias string) *wire.Error {
	return wire.NewError(protocol.CodeForbiddenAliasNotFound, alias, c.service.cfg.RegionID)
}
