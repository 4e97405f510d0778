package crypt

import (
	"context"
	"errors"
	"slices"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/typo"
)

// Parameters of the asymmetric actions.
var (
	encryptionSchemes     = crypto.SchemeNames(crypto.UsageEncrypt, crypto.KeySpecs()...)
	signatureSchemes      = crypto.SchemeNames(crypto.UsageSign, crypto.KeySpecs()...)
	encryptionSchemeParam = actions.ParamSpec{
		Name: paramAlgorithm, Required: true, Enum: encryptionSchemes, Note: "must match the key spec",
	}
	signatureSchemeParam = actions.ParamSpec{
		Name: paramAlgorithm, Required: true, Enum: signatureSchemes, Note: "must match the key spec",
	}
	digestParam = actions.ParamSpec{
		Name: paramDigest, Type: actions.TypeBase64, Required: true, Unless: paramMessage,
		Min: int64(slices.Min(crypto.DigestLengths())), Max: int64(slices.Max(crypto.DigestLengths())),
		Note: "the message's digest by the algorithm's hash; for SM2DSA, SM3 over Z(A) and the message; " +
			"for ML_DSA_EXTERNAL_MU, which only signs, mu of FIPS 204",
	}
	messageParam       = actions.ParamSpec{Name: paramMessage, Type: actions.TypeBase64, Min: 1, Max: protocol.MaxMessageBytes}
	signedMessageParam = actions.ParamSpec{
		Name: paramMessage, Type: messageParam.Type, Min: messageParam.Min, Max: messageParam.Max,
		Note: "Meridian extension: takes the place of Digest for the algorithms that sign the message itself: " +
			strings.Join(slices.DeleteFunc(slices.Clone(signatureSchemes), signsDigest), ", "),
	}
	asymmetricErrors = slices.Concat(
		actions.AliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}, actions.CryptoStateErrors,
		[]string{protocol.CodeRejectedUnsupportedOperation, protocol.CodeInvalidParameter}, actions.DryRunErrors,
	)
)

const (
	paramAlgorithm = "Algorithm" // selects the scheme
	paramDigest    = "Digest"
	paramMessage   = "Message"
)

func signsDigest(scheme string) bool { return !crypto.SignatureScheme(scheme).SignsMessage() }

func onlySigns(scheme string) bool {
	return string(crypto.SignatureScheme(scheme).VerifyingScheme()) != scheme
}

// pairCall is a call together with the asymmetric key version that it uses.
type pairCall struct {
	*actions.Call
	key     *store.Key
	version crypto.VersionID
	pair    *crypto.PrivateKey

	isSignatureInvalid bool // set by AsymmetricVerify
}

// runWithPair runs an asymmetric action in three steps:
//
//  1. On one view, it finds the key pair that KeyId and KeyVersionId name, checks the key's usage (empty allows any)
//     and calls check. A dry run usually ends here.
//  2. It runs work, if not nil, in a slot of the asymmetric queue. The slot is never held while waiting for the region,
//     or for an unauthorized caller.
//  3. On a new view, it checks the permission and the key's state again, and calls respond.
func runWithPair(
	ctx context.Context, c *actions.Call, usage string, check, work func(*pairCall) error, respond func(*pairCall),
) error {
	var p *pairCall
	err := c.Read(ctx, func(v *store.View) (err error) {
		p, err = findPair(c, v, actions.ParamKeyID, actions.ParamKeyVersionID, c.Action.Permissions[0])
		if err != nil {
			return err
		}
		if usage != "" && p.key.Usage != usage {
			return errWrongKeyType(c, "key "+p.key.ID.String()+" has usage "+p.key.Usage)
		}
		return check(p)
	})
	switch {
	case err != nil:
		return err
	case c.SkipsCryptography():
		return actions.ErrDryRun()
	}
	if work != nil {
		if err := c.RunAsymmetric(ctx, c.Owner(), func() error { return work(p) }); err != nil {
			return err
		}
	}
	return c.Read(ctx, func(v *store.View) error {
		if err := p.recheckKey(v, c.Action.Permissions[0]); err != nil {
			return err
		}
		switch {
		case c.IsDryRun() && p.isSignatureInvalid:
			return errNotVerified("Value", protocol.ReasonInvalidSignature)
		case c.IsDryRun():
			return actions.ErrDryRun()
		}
		writeKeyVersion(c, p.key.ID, p.version)
		respond(p)
		return nil
	})
}

// recheckKey checks the permission on the key and its state again, on a later view. It also adds the key version to the
// audit record.
func (p *pairCall) recheckKey(v *store.View, permission protocol.Permission) error {
	k, err := p.FindKeyByID(v, p.key.ID, permission.Action)
	if err != nil {
		return err
	}
	p.Record.AddKeyVersion(k.ID, p.version)
	return p.CheckKeyState(k)
}

// producingActions are the actions whose results every region of a key must be able to decrypt or verify.
var producingActions = []string{
	protocol.ActionAsymmetricEncrypt, protocol.ActionAsymmetricSign, protocol.ActionGetPublicKey,
}

// findPair finds the key pair that two parameters name. It authorizes the caller and checks the key's state.
func findPair(
	c *actions.Call, v *store.View, keyParam, versionParam string, permission protocol.Permission,
) (*pairCall, error) {
	k, err := c.FindKey(v, keyParam, permission)
	if err != nil {
		return nil, err
	}
	if err := checkKey(c, k, crypto.KindKeyPair); err != nil {
		return nil, err
	}
	version, err := c.FindPairVersion(v, k, versionParam)
	if err != nil {
		return nil, err
	}
	if replica.IsUnused(k.Replication, version.ID[:]) && slices.Contains(producingActions, c.Action.Name) {
		return nil, errUnsupported(c, "version "+version.ID.String()+" only decrypts and verifies, because not every "+
			"region of the key is known to have it", "not every region of the key is known to have this version")
	}
	pair, err := c.Config().Backend.PrivateKey(v, k, version.ID)
	if err != nil {
		return nil, err
	}
	return &pairCall{Call: c, key: k, version: version.ID, pair: pair}, nil
}

// errUnsupported rejects an operation that the key does not support. It uses the code that the action lists for this
// case, or else InvalidParameter. The reason may name the key, and the problem, which is recorded, must not.
func errUnsupported(c *actions.Call, reason, problem string) *wire.Error {
	for _, code := range []string{protocol.CodeRejectedUnsupportedOperation, protocol.CodeUnsupportedOperation} {
		if slices.Contains(c.Action.Errors, code) {
			return wire.NewError(code, c.Action.Name, reason).WithCause("", problem)
		}
	}
	named := actions.ParamKeyID
	if !slices.ContainsFunc(c.Action.Params, func(p actions.ParamSpec) bool { return p.Name == actions.ParamKeyID }) {
		named = paramBlob
	}
	return wire.InvalidQuoting(named, reason, problem)
}

const problemWrongKeyType = "the key's spec or usage does not fit the action"

// errWrongKeyType is like errUnsupported for a key whose spec or usage does not fit the action.
func errWrongKeyType(c *actions.Call, reason string) *wire.Error {
	e := errUnsupported(c, reason, problemWrongKeyType)
	e.Details.Reason = protocol.ReasonWrongKeyType
	return e
}

// checkScheme rejects a scheme that an algorithm does not have for a usage, or that FIPS-only mode disables.
func checkScheme[S interface {
	~string
	Available() error
}](param string, chosen S, usage string, a crypto.Algorithm) error {
	switch possible := crypto.SchemeNames(usage, a.Spec()); {
	case !slices.Contains(possible, string(chosen)):
		// Do not suggest the scheme of mu: the caller may have a digest, and the AWS API has no such name.
		return errWrongScheme(param, slices.DeleteFunc(possible, onlySigns)...)
	case chosen.Available() != nil:
		return wire.InvalidQuoting(param, string(chosen)+" is not supported in FIPS-only mode",
			actions.ReasonNotFIPS)
	}
	return nil
}

func errWrongScheme(param string, possible ...string) *wire.Error {
	e := wire.Invalid(param, "it must be "+typo.OrList(possible)+" for this key")
	e.Details.Reason = protocol.ReasonWrongKeyType
	return e
}

// errNotVerified ends a dry run whose signature or MAC is invalid. A real call succeeds and reports that in its
// response, but a dry run must not be recorded as a use of the key.
func errNotVerified(param string, reason protocol.Reason) *wire.Error {
	e := wire.Invalid(param, "it does not match this message and this key")
	e.Details.Reason = reason
	return e
}

// errNotDecrypted is the only error for a ciphertext that an asymmetric key cannot decrypt. It does not reveal the
// cause.
func errNotDecrypted() *wire.Error {
	const reason = "it is corrupt, or was encrypted with a different key, version or algorithm"
	e := wire.Invalid(paramBlob, reason)
	e.Details.Reason = protocol.ReasonInvalidAsymmetricCiphertext
	e.Message = "CiphertextBlob does not decrypt: " + reason + "."
	return e
}

// checkCiphertext checks the scheme s, which came from param, and rejects a ciphertext that is too short for the key
// pair or, for RSA, too long. A dry run therefore detects such a length too.
func (p *pairCall) checkCiphertext(param string, s crypto.EncryptionScheme, ciphertext []byte) error {
	algorithm := p.pair.Algorithm()
	if err := checkScheme(param, s, crypto.UsageEncrypt, algorithm); err != nil || p.Conventions.IgnoresCiphertext {
		return err
	}
	minLength := algorithm.CiphertextBytes(s, 1)
	oneLength := algorithm.CiphertextBytes(s, 2) == minLength // true for RSA
	if len(ciphertext) < minLength || oneLength && len(ciphertext) != minLength {
		return errNotDecrypted()
	}
	return nil
}

// decrypt decrypts a ciphertext with the private key, and turns a decryption failure into an API error. The caller must
// wipe the result.
func (p *pairCall) decrypt(s crypto.EncryptionScheme, ciphertext []byte) (crypto.Secret, error) {
	plaintext, err := p.pair.Decrypt(s, ciphertext)
	if errors.Is(err, crypto.ErrDecrypt) {
		return nil, errNotDecrypted()
	}
	return plaintext, err
}
