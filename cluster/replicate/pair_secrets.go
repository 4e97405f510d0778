package replicate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// This file collects the key material and the secrets of access keys that the partner asks for.

// sealMissing encrypts as many of the secrets that the partner lacks as one request can hold. It sends only those of the
// objects in the request, and returns nil if there are none.
func (d *delivery) sealMissing(
	ctx context.Context, request *storepb.SyncRequest, report *storepb.PairReport,
) ([]byte, error) {
	material := new(storepb.SyncMaterial)
	defer wipeMaterial(material)
	err := d.cfg.Region.Read(ctx, func(v *store.View) error {
		wipeMaterial(material)
		material.Reset()
		collector := &secretCollector{delivery: d, view: v, material: material}
		return cmp.Or(collector.addAccessKeys(request, report), collector.addVersions(request, report))
	})
	if err != nil || len(material.Versions)+len(material.Secrets) == 0 {
		return nil, err
	}
	return d.seal(material)
}

// secretCollector unwraps secrets until a request is full.
type secretCollector struct {
	*delivery
	view     *store.View
	material *storepb.SyncMaterial
	bytes    int
}

// unwrap returns nil if the secret does not fit, or is damaged. The partner then reports that it lacks the secret.
func (c *secretCollector) unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	size := len(wrapped) + idsAndFraming
	if c.bytes+size > maxMaterialBytes || len(c.material.Versions)+len(c.material.Secrets) == MaxVersionsPerRequest {
		return nil, nil
	}
	c.bytes += size
	plaintext, err := c.cfg.Region.Unwrap(b, wrapped)
	if errors.Is(err, crypto.ErrUnwrap) {
		return nil, nil
	}
	return plaintext, err
}

func (c *secretCollector) addAccessKeys(request *storepb.SyncRequest, report *storepb.PairReport) error {
	for _, change := range request.Pair.Changes {
		if change.User == nil {
			continue
		}
		u, err := c.view.PairedUser(string(change.Item.Name))
		if err != nil {
			return err
		}
		for _, k := range u.GetAccessKeys() {
			isSent := func(sent *storepb.AccessKey) bool { return sent.Id == k.Id }
			if !slices.Contains(report.MissingSecrets, k.Id) || !slices.ContainsFunc(change.AccessKeys, isSent) {
				continue
			}
			secret, err := c.unwrap(crypto.AccessKeyBinding(c.cfg.RegionID, u.Id, k.Id), k.Wrapped)
			if err != nil {
				return fmt.Errorf("access key %s: %w", k.Id, err)
			}
			if secret != nil {
				c.material.Secrets = append(c.material.Secrets, &storepb.AccessSecret{Id: k.Id, Secret: secret})
			}
		}
	}
	return nil
}

func (c *secretCollector) addVersions(request *storepb.SyncRequest, report *storepb.PairReport) error {
	for _, missing := range report.MissingVersions {
		i := slices.IndexFunc(request.Keys, func(s *storepb.KeyShare) bool { return bytes.Equal(s.KeyId, missing.KeyId) })
		if i < 0 {
			continue
		}
		shared := map[string]bool{}
		for _, v := range request.Keys[i].Versions {
			shared[string(v.Id)] = true
		}
		for _, id := range missing.VersionIds {
			if !shared[string(id)] {
				continue
			}
			if err := c.addVersion(crypto.KeyID(missing.KeyId), crypto.VersionID(id)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *secretCollector) addVersion(key crypto.KeyID, id crypto.VersionID) error {
	v, err := c.view.Version(key, id)
	if errors.Is(err, store.ErrVersionNotFound) || errors.Is(err, store.ErrKeyNotFound) { // a later request says so
		return nil
	} else if err != nil {
		return err
	}
	plaintext, err := c.unwrap(crypto.MaterialBinding(c.cfg.RegionID, key, id, v.Algorithm), v.Wrapped)
	if plaintext != nil {
		c.material.Versions = append(c.material.Versions,
			&storepb.VersionMaterial{KeyId: key[:], VersionId: id[:], Material: plaintext})
	}
	return err
}
