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

// paramAlgorithm is the parameter that names how an asymmetric key is used.
const paramAlgorithm = "Algorithm"

// digestBytes is the length of every digest that is signed.
const digestBytes = 32

// pairCall is an asymmetric request on one view of the state.
type pairCall struct {
	*Call
	key     *store.Key
	version crypto.VersionID
	pair    *crypto.PrivateKey
}

// withPair does an asymmetric request: it finds the pair that KeyId and KeyVersionId name, for a key of the given usage,
// empty for any, has check judge the rest, and stops there on a dry run. Then it does the work in a slot, which is held
// for nothing else: neither while the region is waited for, nor for who may not use the key. What the key is
// allowed is judged once more after the work, on the view that the answer stands on.
func (c *Call) withPair(ctx context.Context, usage string, check, work func(*pairCall) error, answer func(*pairCall)) error {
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
	case c.dryRun():
		return errDryRun()
	}
	if work != nil {
		if err := c.inTurn(ctx, c.service.asymmetric, c.Owner(), func() error { return work(p) }); err != nil {
			return err
		}
	}
	return c.read(ctx, func(v *store.View) error {
		if err := p.stillAllowed(v, c.Action.Permissions[0]); err != nil {
			return err
		}
		c.answerKeyVersion(p.key.ID, p.version)
		answer(p)
		return nil
	})
}

// stillAllowed judges permission and state of the key on a later view.
func (p *pairCall) stillAllowed(v *store.View, need protocol.Permission) error {
	k, err := p.keyByID(v, p.key.ID, need.Action)
	if err != nil {
		return err
	}
	p.Record.Used(k.ID, p.version)
	return p.checkState(k)
}

// findPair finds the pair of a key and version that parameters name, allowed and in a state for cryptography.
func (c *Call) findPair(v *store.View, keyParam, versionParam string, need protocol.Permission) (*pairCall, error) {
	k, err := c.findKey(v, keyParam, need)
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

// errUnsupported refuses what a key cannot do, with the code that the pages of the action have for it.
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

// words are schemes as the API writes them.
func words[S ~string](schemes []S) (all []string) {
	for _, s := range schemes {
		all = append(all, string(s))
	}
	return all
}

// checkScheme refuses an algorithm that the key does not have, or that is off.
func checkScheme[S interface {
	~string
	Available() error
}](param string, chosen S, possible []S) error {
	switch {
	case !slices.Contains(possible, chosen):
		return wire.Invalid(param, "it must be "+typo.OrList(words(possible))+" for this key")
	case chosen.Available() != nil:
		return wire.Invalid(param, string(chosen)+" is not served in FIPS-only mode")
	}
	return nil
}

// errNotDecrypted is the one answer to a ciphertext that an asymmetric key does not decrypt, whatever the reason.
func errNotDecrypted() *wire.Error {
	e := wire.Invalid(paramBlob, "")
	e.Details.Reason = protocol.ReasonInvalidAsymmetricCiphertext
	e.Message = "CiphertextBlob does not decrypt: it is damaged, or was made with another key, version or algorithm."
	return e
}

// checkCiphertext checks the algorithm that a parameter names. It refuses a ciphertext whose length is none that the pair
// makes, so that a dry run finds it as well.
func (p *pairCall) checkCiphertext(param string, s crypto.EncryptionScheme, ciphertext []byte) error {
	algorithm := p.pair.Algorithm()
	if err := checkScheme(param, s, algorithm.EncryptionSchemes()); err != nil {
		return err
	}
	least := algorithm.CiphertextBytes(s, 1)
	oneLength := algorithm.CiphertextBytes(s, 2) == least // as RSA has
	if len(ciphertext) < least || oneLength && len(ciphertext) != least {
		return errNotDecrypted()
	}
	return nil
}

// decrypt decrypts a ciphertext of the request.
func (p *pairCall) decrypt(s crypto.EncryptionScheme, ciphertext []byte) (crypto.Secret, error) {
	plaintext, err := p.pair.Decrypt(s, ciphertext)
	if errors.Is(err, crypto.ErrDecrypt) {
		return nil, errNotDecrypted()
	}
	return plaintext, err
}

// readBase64 decodes a parameter whose length is checked, into scratch space, which is wiped.
func (c *Call) readBase64(name string) ([]byte, error) {
	text := c.Params.Value(name)
	b, ok := decodeBase64(c.Scratch(len(text)/4*3), text)
	if !ok {
		return nil, wire.Invalid(name, errBase64)
	}
	return b, nil
}
