package crypt

import (
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// checkSymmetricKey rejects a key that the symmetric actions cannot use because of its state or its spec.
func checkSymmetricKey(cc *actions.CryptoCall, k *store.Key) error {
	if err := cc.CheckKeyState(k); err != nil {
		return err
	}
	switch {
	case !actions.IsSymmetric(k):
		return errWrongKeyType(cc.Call, "key "+k.ID.String()+" has spec "+k.Spec)
	case k.Spec == actions.SpecSM4 && crypto.AlgorithmXSM4GCM.Available() != nil:
		return errUnsupported(cc.Call, "keys of spec "+k.Spec+" are not supported in FIPS-only mode")
	}
	return nil
}

// findSymmetricKey finds the symmetric key that a parameter names, and checks the permission and the key's state.
func findSymmetricKey(
	cc *actions.CryptoCall, v *store.View, param string, permission protocol.Permission,
) (*store.Key, error) {
	k, err := cc.FindKey(v, param, permission)
	if err != nil {
		return nil, err
	}
	return k, checkSymmetricKey(cc, k)
}

// encryptAndRespond encrypts cc.Plaintext under the key's primary version, with that version's stored algorithm, and
// writes the response. The caller must have checked the permission and the key's state. A dry run returns ErrDryRun
// before encrypting.
func encryptAndRespond(cc *actions.CryptoCall, v *store.View, k *store.Key) error {
	version, err := v.Version(k.ID, k.PrimaryVersion)
	if err != nil {
		return err
	}
	cipher, err := cc.Config().Backend.Cipher(v, k, k.PrimaryVersion)
	if err != nil {
		return err
	}
	if cc.IsDryRun() {
		return actions.ErrDryRun()
	}
	region := cc.Config().RegionID
	header := crypto.Header{
		Algorithm: version.Algorithm, Region: region, KeyID: k.ID, VersionID: k.PrimaryVersion, Text: cc.IsText,
	}
	buffer := cc.Scratch(crypto.BlobBytes(region, len(cc.Plaintext)))
	blob, err := crypto.SealBlob(buffer, cipher, header, cc.Context.ForEncryption(v), cc.Plaintext)
	if err != nil {
		return err
	}
	writeKeyVersion(cc.Call, k.ID, k.PrimaryVersion)
	cc.Response.Base64("CiphertextBlob", blob)
	return nil
}

// writeKeyVersion writes the key and version that were used to the response and to the audit record.
func writeKeyVersion(c *actions.Call, id crypto.KeyID, version crypto.VersionID) {
	c.Record.AddKeyVersion(id, version)
	text := id.AppendTo(c.Scratch(actions.KeyIDChars))
	c.Response.Text("KeyId", wire.UnsafeString(text))
	text = version.AppendTo(text[:0])
	c.Response.Text("KeyVersionId", wire.UnsafeString(text))
}
