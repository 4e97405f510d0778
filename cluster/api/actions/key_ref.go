package actions

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"strings"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
)

// The prefixes of KMS ARNs, and of the resources in them.
const (
	ARNPrefix   = "acs:kms:"
	AliasPrefix = "alias/"
	KeyPrefix   = "key/"
	// maxAliasChars bounds the part of an alias after alias/ (see Alibaba Cloud's 2018 page on CreateAlias).
	maxAliasChars = 255
)

// KeyRef is a parsed reference to a key: an ID, an alias, or the ARN of either.
type KeyRef struct {
	Kind   RefKind
	ID     crypto.KeyID // set for RefID, and for a key ARN of another region or account
	Alias  string       // set for RefAlias; includes the prefix alias/
	Text   string       // as the request sent it
	Region string       // set for RefOtherRegion

	account  string // set for an ARN
	resource string // set for an ARN: key/ID or alias/NAME
}

func (r KeyRef) isARN() bool { return r.resource != "" }

// RefKind says which form a KeyRef has.
type RefKind uint8

const (
	refInvalid      RefKind = iota // not a valid reference
	RefID                          // a key id, or the ARN of one
	RefAlias                       // an alias or its ARN; the characters are not validated
	RefOtherRegion                 // an ARN of another region
	refOtherAccount                // an ARN of another account
)

// ParseKeyRef parses a key ID, key ARN, alias or alias ARN, relative to the given region and account. Invalid text, or
// an ARN of another account, gives a Kind that is none of the exported ones.
func ParseKeyRef(text, region, account string) KeyRef {
	name := KeyRef{Text: text}
	rest := text
	if arn, ok := strings.CutPrefix(text, ARNPrefix); ok {
		arnRegion, after, ok1 := strings.Cut(arn, ":")
		arnAccount, resource, ok2 := strings.Cut(after, ":")
		isID := strings.HasPrefix(resource, KeyPrefix)
		if !ok1 || !ok2 || !isID && !strings.HasPrefix(resource, AliasPrefix) {
			return name
		}
		name.account = arnAccount
		name.resource = resource
		rest = strings.TrimPrefix(resource, KeyPrefix)
		switch {
		case arnRegion != region:
			name.Kind = RefOtherRegion
			name.Region = arnRegion
			name.ID, _ = crypto.ParseKeyID(rest) // zero for an alias
			return name
		case arnAccount != account:
			name.Kind = refOtherAccount
			name.ID, _ = crypto.ParseKeyID(rest)
			return name
		}
		if isID && strings.HasPrefix(rest, AliasPrefix) {
			return name // key/alias/...
		}
	}
	if strings.HasPrefix(rest, AliasPrefix) {
		name.Kind = RefAlias
		name.Alias = rest
		return name
	}
	if id, ok := crypto.ParseKeyID(rest); ok {
		name.Kind = RefID
		name.ID = id
	}
	return name
}

// isAlias reports whether a text has the form of an alias or of the ARN of one.
func isAlias(text string) bool {
	if arn, ok := strings.CutPrefix(text, ARNPrefix); ok {
		_, after, _ := strings.Cut(arn, ":")
		_, text, _ = strings.Cut(after, ":")
	}
	return strings.HasPrefix(text, AliasPrefix)
}

// IsAliasName applies ^alias/[A-Za-z0-9_/-]{1,255}$.
func IsAliasName(text string) bool {
	name, ok := strings.CutPrefix(text, AliasPrefix)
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

// KeyRefParam parses a parameter that refers to a key.
func (c *Call) KeyRefParam(param string) KeyRef {
	return ParseKeyRef(c.Params.Value(param), c.Config().RegionID, c.Config().Account)
}

// FindKey finds the key that a parameter refers to, adds it to the audit record, and checks the permission on it but
// not its state. The alias and the key are read from the same view. If there is no such key, the permission is checked
// on the name as sent, so that only an authorized caller learns that the key does not exist.
//
// If no statement matches the key behind alias/default, FindKey may return the pair's other default key instead.
func (c *Call) FindKey(v *store.View, param string, permission protocol.Permission) (k *store.Key, err error) {
	earlierDenial, earlierKeys := c.Denial, len(c.Record.Keys)
	if c.batch != nil {
		k, err = c.findKeyInBatch(v, param, permission)
	} else {
		k, err = c.resolveAndFindKey(v, param, permission)
	}
	if err == nil || earlierDenial != nil || !c.mayTryOtherDefaultKey(param) {
		return k, err
	}
	other, found, errOther := c.otherDefaultKey(v)
	if !found {
		return nil, cmp.Or(errOther, err)
	}
	if err := c.AuthorizeKey(v, permission.Action, other, protocol.FirstAlias); err != nil {
		return nil, err // the audit record and c.Denial keep the first key
	}
	c.Denial = nil // the call succeeds, so the first key's denial is dropped
	c.Record.Keys = c.Record.Keys[:earlierKeys]
	return c.findResolvedKey(v, other, permission.Action, protocol.FirstAlias)
}

func (c *Call) resolveAndFindKey(v *store.View, param string, permission protocol.Permission) (*store.Key, error) {
	name := c.KeyRefParam(param)
	if name.Kind == RefOtherRegion && c.Conventions.ReplicaARNs && isDecryption(permission) {
		return c.findDecryptingReplica(v, name, param, permission)
	}
	if name.isARN() {
		c.namedPartner = nil // the ARN wins over the signature
	}
	if c.mayMeanPartner(name) {
		resolved, partner, err := c.resolveInPair(v, name)
		if err != nil {
			return nil, err
		}
		if partner != nil {
			return c.findPartnerKey(v, partner, resolved, param, permission)
		}
		name = resolved
	}
	if name.Kind == RefOtherRegion && c.Conventions.ReplicaARNs && c.Action.Kind != protocol.KindWrite {
		return c.findReplica(v, name, param, permission)
	}
	return c.findKeyByRef(v, name, param, permission)
}

func (c *Call) findKeyByRef(
	v *store.View, name KeyRef, param string, permission protocol.Permission,
) (*store.Key, error) {
	switch name.Kind {
	case RefAlias:
		id, err := c.ResolveAlias(v, name.Alias, permission.Action)
		if err != nil {
			return nil, err
		}
		return c.findResolvedKey(v, id, permission.Action, name.Alias)
	case RefID:
		return c.FindKeyByID(v, name.ID, permission.Action)
	}
	return nil, c.errUnresolvableRef(v, name, param, permission.Action)
}

// FindKeyByID adds a key to the audit record and checks the permission on it, whether or not it exists. It then reads
// the key, in whatever state it is.
func (c *Call) FindKeyByID(v *store.View, id crypto.KeyID, action string) (*store.Key, error) {
	return c.findResolvedKey(v, id, action, "")
}

// findResolvedKey is FindKeyByID for a key that the caller may have named by an alias.
func (c *Call) findResolvedKey(v *store.View, id crypto.KeyID, action, alias string) (*store.Key, error) {
	c.Record.AddKey(id)
	if c.batch != nil {
		if k := c.grantedKey(id, action); k != nil {
			c.noteKey(k)
			return k, c.checkAliasIsCurrent(v, k, alias)
		}
	}
	if err := c.AuthorizeKey(v, action, id, alias); err != nil {
		return nil, c.MarkDeletedKey(v, id, action, err)
	}
	k, err := c.LoadKey(v, id)
	if err == nil && c.batch != nil {
		err = c.rememberGrant(v, k, action)
	}
	if err != nil {
		return k, c.MarkDeletedKey(v, id, action, err)
	}
	return k, c.checkAliasIsCurrent(v, k, alias)
}

// LoadKey reads a key without checking any permission.
func (c *Call) LoadKey(v *store.View, id crypto.KeyID) (*store.Key, error) {
	k, err := v.Key(id)
	if errors.Is(err, store.ErrKeyNotFound) {
		return nil, c.ErrKeyNotFound(id.String())
	}
	c.noteKey(k)
	return k, err
}

// noteKey updates the results of FirstKey and LastKey.
func (c *Call) noteKey(k *store.Key) {
	c.firstKey = cmp.Or(c.firstKey, k)
	c.lastKey = k
}

// ResolveAlias returns the ID of the key behind an alias, and adds a valid alias to the audit record. If the alias
// exists, no permission is checked. If it does not, ResolveAlias checks the permission on the alias's ARN before it
// reports that.
func (c *Call) ResolveAlias(v *store.View, alias, action string) (crypto.KeyID, error) {
	err := store.ErrAliasNotFound
	var id crypto.KeyID
	if IsAliasName(alias) {
		c.Record.Alias = alias
		id, err = v.Alias(alias)
	}
	if errors.Is(err, store.ErrAliasNotFound) {
		err := c.Authorize(v, action, c.ARN("", alias))
		if err != nil && c.Denial != nil { // the same response as for an alias that exists
			c.Denial.Resource = Excerpt(keyBehind(alias)) + " (there is no such alias)"
			return id, c.errDenied(action, keyBehind(alias))
		}
		if err != nil {
			return id, err
		}
		return id, c.errAliasNotFound(alias)
	}
	return id, err
}

// AuthorizeKeyWrite returns the key ID in a parameter of a write, and checks the permission on that key. Aliases are
// not accepted. Whether the key exists is decided when the command is applied.
func (c *Call) AuthorizeKeyWrite(
	ctx context.Context, param string, permission protocol.Permission,
) (crypto.KeyID, error) {
	name := c.KeyRefParam(param)
	return name.ID, c.AuthorizeKeyRefWrite(ctx, name, param, permission.Action)
}

// AuthorizeKeyRefWrite is like AuthorizeKeyWrite for a reference that is already parsed.
func (c *Call) AuthorizeKeyRefWrite(ctx context.Context, name KeyRef, param, action string) error {
	if c.mayMeanPartner(name) {
		return c.authorizeWriteInPair(ctx, name, param, action)
	}
	if name.Kind == RefID {
		c.Record.AddKey(name.ID)
	}
	return c.WithAuthView(ctx, func(v *store.View) error {
		if name.Kind != RefID {
			return c.errUnresolvableRef(v, name, param, action)
		}
		return c.AuthorizeKey(v, action, name.ID, "")
	})
}

// errUnresolvableRef returns the error for a reference that cannot name a key of this region. Unless it points to
// another region, the permission is checked first, on the name as sent.
func (c *Call) errUnresolvableRef(v *store.View, name KeyRef, param, action string) error {
	if name.Kind == RefOtherRegion {
		return c.ErrWrongRegion(param, name.Region)
	}
	resource := name.Text
	if name.Kind == refInvalid {
		resource = c.ARN(KeyPrefix, name.Text)
	}
	if err := c.Authorize(v, action, resource); err != nil {
		if c.Denial != nil && name.Kind == refInvalid { // the text may be a secret sent in the wrong parameter
			c.Denial.Resource = c.ARN(KeyPrefix, "(no key id)")
		}
		return err
	}
	return c.ErrKeyNotFound(name.Text)
}

var plainName = regexp.MustCompile(`^[\w.-]{1,64}$`)

// Quoted prepares untrusted text for a message. It adds quotes unless the text is a simple name such as cn-hangzhou. It
// neither escapes nor shortens the text.
func Quoted(text string) string {
	if plainName.MatchString(text) {
		return text
	}
	return `"` + text + `"`
}

// ErrWrongRegion rejects a parameter that names a key, alias or ciphertext of another region.
func (c *Call) ErrWrongRegion(param, owner string) *wire.Error {
	local := c.Config().RegionID
	e := wire.NewError(protocol.CodeInvalidParameterWrongRegion, param, Quoted(owner), local)
	e.WithCause(param, "it belongs to another region")
	return e.With(protocol.ErrorDetails{Parameter: param, Region: local, OwnerRegion: owner})
}

// ARN returns acs:kms:REGION:ACCOUNT: followed by kind and name.
func (c *Call) ARN(kind, name string) string {
	return ARNPrefix + c.Config().RegionID + ":" + c.Config().Account + ":" + kind + name
}

// KeyARN returns a key's ARN in this region. The string is in the call's scratch space, so it is valid only until the
// action returns.
func (c *Call) KeyARN(id crypto.KeyID) string { return c.keyARNIn(c.ownNaming(), id) }

func (c *Call) keyARNIn(naming policy.Naming, id crypto.KeyID) string {
	b := c.Scratch(len(ARNPrefix) + len(naming.Region) + len(naming.Account) + len("::") + len(KeyPrefix) + KeyIDChars)
	b = append(b, ARNPrefix...)
	b = append(b, naming.Region...)
	b = append(b, ':')
	b = append(b, naming.Account...)
	b = append(b, ':')
	b = append(b, KeyPrefix...)
	return wire.UnsafeString(id.AppendTo(b))
}

// KeyIDChars is the length of a UUID as text.
const KeyIDChars = 36

// ErrKeyNotFound reports that the region has no key with this ID.
func (c *Call) ErrKeyNotFound(id string) *wire.Error {
	return wire.NewError(protocol.CodeForbiddenKeyNotFound, id, c.Config().RegionID)
}

func (c *Call) errAliasNotFound(alias string) *wire.Error {
	return wire.NewError(protocol.CodeForbiddenAliasNotFound, alias, c.Config().RegionID)
}

// FindPairVersion is like FindVersion for a key pair, and follows Conventions.FirstPairVersion.
func (c *Call) FindPairVersion(v *store.View, k *store.Key, param string) (*store.Version, error) {
	if c.Conventions.FirstPairVersion {
		return v.Version(k.ID, k.PrimaryVersion) // a new version of a key pair never becomes primary
	}
	return c.FindVersion(v, k.ID, param)
}

// FindVersion finds the key version whose ID is in the given parameter.
func (c *Call) FindVersion(v *store.View, id crypto.KeyID, param string) (*store.Version, error) {
	text := c.Params.Value(param)
	version, ok := crypto.ParseVersionID(text)
	if !ok {
		return nil, errVersionNotFound(id, wire.Truncate(text))
	}
	found, err := v.Version(id, version)
	if errors.Is(err, store.ErrVersionNotFound) {
		return nil, errVersionNotFound(id, version.String())
	}
	return found, err
}

func errVersionNotFound(id crypto.KeyID, version string) *wire.Error {
	e := wire.NewError(protocol.CodeForbiddenKeyVersionNotFound, id, version)
	return e.With(protocol.ErrorDetails{KeyID: id.String()})
}
