package actions

import (
	"context"
	"errors"
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/typo"
)

// paramAlgorithm selects the encryption or signature scheme of an asymmetric action.
const paramAlgorithm = "Algorithm"

// digestBytes is the length of every digest that is signed.
const digestBytes = 32

// pairCall is a call together with the asymmetric key version that it uses.
type pairCall struct {
	*Call
	key     *store.Key
	version crypto.VersionID
	pair    *crypto.PrivateKey
}

// runWithPair runs an asymmetric action in three steps:
//
//  1. On one view, it finds the key pair that KeyId and KeyVersionId name, checks the key's usage (empty allows any)
//     and calls check. A dry run ends here.
//  2. It runs work, if not nil, in a slot of the asymmetric queue. The slot is never held while waiting for the region,
//     or for an unauthorized caller.
//  3. On a new view, it checks the permission and the key's state again, and calls respond.
func (c *Call) runWithPair(ctx context.Context, usage string, check, work func(*pairCall) error, respond func(*pairCall)) error {
	var p *pairCall
	err := c.read(ctx, func(v *store.View) (err error) {
		p, err = c.findPair(v, paramKeyID, paramKeyVersionID, c.Action.Permissions[0])
		if err != nil {
			return err
		}
		if usage != "" && p.key.Usage != usage {
			return wire.NewError(protocol.CodeRejectedUnsupportedOperation, c.Action.Name, "key "+p.key.ID.String()+" is for "+p.key.Usage)
		}
		return check(p)
	})
	switch {
	case err != nil:
		return err
	case c.isDryRun():
		return errDryRun()
	}
	if work != nil {
		if err := c.runQueued(ctx, c.service.asymmetric, c.Owner(), func() error { return work(p) }); err != nil {
			return err
		}
	}
	return c.read(ctx, func(v *store.View) error {
		if err := p.recheckKey(v, c.Action.Permissions[0]); err != nil {
			return err
		}
		c.writeKeyVersion(p.key.ID, p.version)
		respond(p)
		return nil
	})
}

// recheckKey checks the permission on the key and its state again, on a later view.
func (p *pairCall) recheckKey(v *store.View, permission protocol.Permission) error {
	k, err := p.findKeyByID(v, p.key.ID, permission.Action)
	if err != nil {
		return err
	}
	p.Record.Used(k.ID, p.version)
	return p.checkState(k)
}

// findPair finds the key pair that two parameters name. It authorizes the caller and checks the key's state.
func (c *Call) findPair(v *store.View, keyParam, versionParam string, permission protocol.Permission) (*pairCall, error) {
	k, err := c.findKey(v, keyParam, permission)
	if err != nil {
		return nil, err
	}
	if err := c.checkState(k); err != nil {
		return nil, err
	}
	algorithm := algorithmOf(k.Spec)
	if algorithm.Symmetric() {
		return nil, c.errUnsupported("key " + k.ID.String() + " is of spec " + k.Spec)
	}
	if algorithm.Available() != nil {
		return nil, c.errUnsupported("keys of spec " + k.Spec + " are not served in FIPS-only mode")
	}
	version, err := c.findVersion(v, k.ID, versionParam)
	if err != nil {
		return nil, err
	}
	pair, err := c.service.cfg.Backend.PrivateKey(v, k, version.ID)
	if err != nil {
		return nil, err
	}
	return &pairCall{Call: c, key: k, version: version.ID, pair: pair}, nil
}

// errUnsupported rejects an operation that the key does not support. It uses the code that the action lists for this
// case, or else InvalidParameter.
func (c *Call) errUnsupported(reason string) error {
	for _, code := range []string{protocol.CodeRejectedUnsupportedOperation, protocol.CodeUnsupportedOperation} {
		if slices.Contains(c.Action.Errors, code) {
			return wire.NewError(code, c.Action.Name, reason)
		}
	}
	named := paramKeyID
	if !slices.ContainsFunc(c.Action.Params, func(p ParamSpec) bool { return p.Name == paramKeyID }) {
		named = paramBlob
	}
	return wire.Invalid(named, reason)
}

// schemeNames converts schemes to their names in the API.
func schemeNames[S ~string](schemes []S) (all []string) {
	for _, s := range schemes {
		all = append(all, string(s))
	}
	return all
}

// checkScheme rejects a scheme that the key does not support, or that FIPS-only mode disables.
func checkScheme[S interface {
	~string
	Available() error
}](param string, chosen S, possible []S) error {
	switch {
	case !slices.Contains(possible, chosen):
		return wire.Invalid(param, "it must be "+typo.OrList(schemeNames(possible))+" for this key")
	case chosen.Available() != nil:
		return wire.Invalid(param, string(chosen)+" is not served in FIPS-only mode")
	}
	return nil
}

// errNotDecrypted is the only error for a ciphertext that an asymmetric key cannot decrypt. It does not reveal the
// cause.
func errNotDecrypted() *wire.Error {
	e := wire.Invalid(paramBlob, "")
	e.Details.Reason = protocol.ReasonInvalidAsymmetricCiphertext
	e.Message = "CiphertextBlob does not decrypt: it is damaged, or was made with another key, version or algorithm."
	return e
}

// checkCiphertext checks the scheme s, which came from param, and rejects a ciphertext whose length is impossible for
// the key pair. A dry run therefore detects a wrong length too.
func (p *pairCall) checkCiphertext(param string, s crypto.EncryptionScheme, ciphertext []byte) error {
	algorithm := p.pair.Algorithm()
	if err := checkScheme(param, s, algorithm.EncryptionSchemes()); err != nil {
		return err
	}
	minLength := algorithm.CiphertextBytes(s, 1)
	oneLength := algorithm.CiphertextBytes(s, 2) == minLength // true for RSA
	if len(ciphertext) < minLength || oneLength && len(ciphertext) != minLength {
		return errNotDecrypted()
	}
	return nil
}

// decrypt decrypts a ciphertext with the private key, and turns a decryption failure into an API error.
func (p *pairCall) decrypt(s crypto.EncryptionScheme, ciphertext []byte) (crypto.Secret, error) {
	plaintext, err := p.pair.Decrypt(s, ciphertext)
	if errors.Is(err, crypto.ErrDecrypt) {
		return nil, errNotDecrypted()
	}
	return plaintext, err
}

// readBase64 decodes a Base64 parameter into scratch space, which is wiped later. Parameter validation has already
// checked its length.
func (c *Call) readBase64(name string) ([]byte, error) {
	text := c.Params.Value(name)
	b, ok := decodeBase64(c.Scratch(len(text)/4*3), text)
	if !ok {
		return nil, wire.Invalid(name, reasonNotBase64)
	}
	return b, nil
}
