package crypt

import (
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// checkSymmetricKey rejects a key that the symmetric actions cannot use because of its state or its spec.
func checkSymmetricKey(w *actions.CryptoCall, k *store.Key) error {
	if err := w.CheckKeyState(k); err != nil {
		return err
	}
	switch {
	case !actions.IsSymmetric(k):
		return errUnsupported(w.Call, "key "+k.ID.String()+" is of spec "+k.Spec)
	case k.Spec == actions.SpecSM4 && crypto.AlgorithmXSM4GCM.Available() != nil:
		return errUnsupported(w.Call, "keys of spec "+k.Spec+" are not served in FIPS-only mode")
	}
	return nil
}

// findSymmetricKey finds the symmetric key that a parameter names, and checks the permission and the key's state.
func findSymmetricKey(w *actions.CryptoCall, v *store.View, param string, permission protocol.Permission) (*store.Key, error) {
	k, err := w.FindKey(v, param, permission)
	if err != nil {
		return nil, err
	}
	return k, checkSymmetricKey(w, k)
}

// encryptAndRespond encrypts w.Plaintext under the key's primary version, with that version's stored algorithm, and
// writes the response. A dry run stops before encrypting.
func encryptAndRespond(w *actions.CryptoCall, v *store.View, k *store.Key) error {
	version, err := v.Version(k.ID, k.PrimaryVersion)
	if err != nil {
		return err
	}
	x, err := w.Config().Backend.Cipher(v, k, k.PrimaryVersion)
	if err != nil {
		return err
	}
	if w.IsDryRun() {
		return actions.ErrDryRun()
	}
	region := w.Config().RegionID
	header := crypto.Header{Algorithm: version.Algorithm, Region: region, KeyID: k.ID, VersionID: k.PrimaryVersion, Text: w.IsText}
	buffer := w.Scratch(crypto.BlobBytes(region, len(w.Plaintext)))
	blob, err := crypto.SealBlob(buffer, x, header, w.Context.ForEncryption(v), w.Plaintext)
	if err != nil {
		return err
	}
	writeKeyVersion(w.Call, k.ID, k.PrimaryVersion)
	w.Response.Base64("CiphertextBlob", blob)
	return nil
}

// writeKeyVersion writes the key and version that were used to the response and to the audit record.
func writeKeyVersion(c *actions.Call, id crypto.KeyID, version crypto.VersionID) {
	c.Record.Used(id, version)
	text := id.AppendTo(c.Scratch(actions.KeyIDChars))
	c.Response.Text("KeyId", wire.StringOf(text))
	text = version.AppendTo(text[:0])
	c.Response.Text("KeyVersionId", wire.StringOf(text))
}
