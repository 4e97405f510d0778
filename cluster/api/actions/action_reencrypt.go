package actions

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// Parameters of a source that is an asymmetric key: all of them or none.
const (
	paramSourceKey       = "SourceKeyId"
	paramSourceVersion   = "SourceKeyVersionId"
	paramSourceAlgorithm = "SourceEncryptionAlgorithm"
)

func handleReEncrypt(ctx context.Context, c *Call) (err error) {
	w := c.crypto
	w.context, err = c.encryptionContext(contextOfDestination)
	if err != nil {
		return err
	}
	w.source, err = c.encryptionContext(contextOfSource)
	if err != nil {
		return err
	}
	if c.Params.Value(paramSourceVersion) != "" || c.Params.Value(paramSourceAlgorithm) != "" {
		return w.fromPair(ctx)
	}
	w.blob, err = c.readBlob()
	if err != nil {
		return err
	}
	return w.onOneView(ctx, reEncrypt)
}

// reEncrypt does the work for a blob of ours on one view.
func reEncrypt(w *cryptoCall, v *store.View) error {
	from := w.Action.Permissions[0]
	to := w.Action.Permissions[1]
	source, x, err := w.openingKey(v, from)
	if err != nil {
		return err
	}
	if err := w.checkSource(v, source, from); err != nil {
		return err
	}
	destination, err := w.usableKey(v, "DestinationKeyId", to)
	if err != nil {
		return err
	}
	if !w.dryRun() {
		w.plaintext, err = w.open(x, w.source)
		if err != nil {
			return err
		}
		defer clear(w.plaintext)
		w.isText = w.blob.Text
	}
	return w.sealFor(v, destination)
}

// checkSource compares the source key of the request, where one is named, with the one that the blob names.
func (w *cryptoCall) checkSource(v *store.View, source *store.Key, need protocol.Permission) error {
	if w.Params.Value(paramSourceKey) == "" {
		return nil
	}
	named, err := w.findKey(v, paramSourceKey, need)
	if err != nil {
		return err
	}
	if named.ID != source.ID {
		return wire.Invalid(paramSourceKey, "the blob was sealed under another key")
	}
	return nil
}

// fromPair takes a ciphertext that was made with the public half of a key of this region, as another region exports data
// keys.
func (w *cryptoCall) fromPair(ctx context.Context) error {
	for _, name := range []string{paramSourceKey, paramSourceVersion, paramSourceAlgorithm} {
		if w.Params.Value(name) == "" {
			return wire.Missing(name)
		}
	}
	if !w.source.Empty() {
		return wire.Invalid("SourceEncryptionContext", "what an asymmetric key encrypted has none")
	}
	ciphertext, err := w.readBase64(paramBlob)
	if err != nil {
		return errNotDecrypted()
	}
	scheme := crypto.EncryptionScheme(w.Params.Value(paramSourceAlgorithm))
	p, err := w.sourcePair(ctx, scheme, ciphertext)
	if err != nil {
		return err
	}
	if w.dryRun() {
		return errDryRun()
	}
	var plaintext crypto.Secret
	defer func() { plaintext.Wipe() }()
	err = w.inTurn(ctx, w.service.asymmetric, w.Owner(), func() (err error) {
		plaintext, err = p.decrypt(scheme, ciphertext)
		return err
	})
	if err != nil {
		return err
	}
	if len(plaintext) > crypto.MaxBlobBytes-crypto.BlobBytes(w.service.cfg.RegionID, 0) {
		return errNotDecrypted()
	}
	w.plaintext = plaintext
	return w.onOneView(ctx, func(w *cryptoCall, v *store.View) error {
		if err := p.stillAllowed(v, w.Action.Permissions[0]); err != nil {
			return err
		}
		destination, err := w.usableKey(v, "DestinationKeyId", w.Action.Permissions[1])
		if err != nil {
			return err
		}
		return w.sealFor(v, destination)
	})
}

// sourcePair finds the pair and judges everything before it is used, the destination too.
func (w *cryptoCall) sourcePair(ctx context.Context, scheme crypto.EncryptionScheme, ciphertext []byte) (p *pairCall, err error) {
	err = w.onOneView(ctx, func(w *cryptoCall, v *store.View) (err error) {
		p, err = w.findPair(v, paramSourceKey, paramSourceVersion, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if p.key.Usage != usageEncrypt {
			return w.errUnsupported("key " + p.key.ID.String() + " is for " + p.key.Usage)
		}
		if err := p.checkCiphertext(paramSourceAlgorithm, scheme, ciphertext); err != nil {
			return err
		}
		_, err = w.usableKey(v, "DestinationKeyId", w.Action.Permissions[1])
		return err
	})
	return p, err
}
