package store

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// This file lists every secret that records and commands hold wrapped by a KEK. The rotation of the keyring and the
// check of a backup rely on the list, so a secret that is missing here is lost when its KEK is retired. Only the
// region's canary is left out, because SetKeyring replaces it.

// WrappedSecret is a field of a record or command that holds a secret wrapped by a KEK.
type WrappedSecret struct {
	Binding crypto.Binding
	Wrapped *[]byte // points into the message
}

// Epoch returns the epoch of the KEK that has wrapped the secret, or 0 if the secret is malformed.
func (s WrappedSecret) Epoch() uint32 {
	epoch, _ := crypto.WrappedEpoch(*s.Wrapped) // 0 after an error
	return epoch
}

// String names the secret for an operator.
func (s WrappedSecret) String() string {
	switch b := s.Binding; b.Purpose {
	case crypto.PurposeMaterial:
		return fmt.Sprintf("version %s of key %s", b.VersionID, b.KeyID)
	case crypto.PurposeImport:
		return "an import token of key " + b.KeyID.String()
	case crypto.PurposeAccessKey:
		return "access key " + path.Base(b.Name)
	case crypto.PurposeLink:
		peer, _, _ := strings.Cut(b.Name, "/")
		return "the secret of the link with " + peer
	default:
		return fmt.Sprintf("%s key %s", b.Purpose, b.Name)
	}
}

// CABinding returns the binding for the private key of the CA with this certificate chain.
func CABinding(region string, chain []byte) crypto.Binding {
	sum := sha256.Sum256(chain)
	return crypto.Binding{Region: region, Purpose: crypto.PurposeCA, Name: hex.EncodeToString(sum[:])}
}

// TransportBinding returns the binding for a private transport key.
func TransportBinding(region string, version uint32) crypto.Binding {
	name := strconv.FormatUint(uint64(version), 10)
	return crypto.Binding{Region: region, Purpose: crypto.PurposeTransport, Name: name}
}

// LinkBinding binds a link's secret to the peer and its transport key. An attacker who can write to the state, but
// lacks the keyring, therefore cannot redirect key material.
func LinkBinding(region, peer string, link *storepb.Link) crypto.Binding {
	name := fmt.Sprintf("%s/%d/%x", peer, link.TransportVersion, sha256.Sum256(link.TransportKey))
	return crypto.Binding{Region: region, Purpose: crypto.PurposeLink, Name: name}
}

// ImportTokenBinding returns the binding for an import token's private key. It includes the scheme, so that the private
// key cannot be used with another one.
// The binding names RSA-2048 whatever the size of the key.
func ImportTokenBinding(region string, key crypto.KeyID, hash [record.IDBytes]byte, scheme string) crypto.Binding {
	return crypto.Binding{
		Region:    region,
		KeyID:     key,
		VersionID: hash,
		Algorithm: crypto.AlgorithmRSA2048,
		Purpose:   crypto.PurposeImport,
		Name:      scheme,
	}
}

// Secrets returns the wrapped secrets in a record of a region's state.
func (r Record) Secrets(region string) ([]WrappedSecret, error) {
	m, key := r.secretHolder()
	if m == nil {
		return nil, nil
	}
	if err := r.decode(m); err != nil {
		return nil, err
	}
	return secretsIn(region, key, m), nil
}

// secretHolder returns an empty message of the record's type if that type holds secrets, and nil otherwise. It also
// returns the record's key, without the prefix of a soft-deleted record.
func (r Record) secretHolder() (proto.Message, []byte) {
	if from, key, softDeleted := record.ParseSoftDeletedKey(r.key); softDeleted && r.bucket == record.Region {
		r.bucket = from
		r.key = key
	}
	switch {
	case r.bucket == record.Versions && len(r.key) == 2*record.IDBytes:
		return new(storepb.VersionRecord), r.key
	case r.bucket == record.ImportTokens:
		return new(storepb.ImportTokenRecord), r.key
	case r.hasKey(record.Region, record.TransportKeys):
		return new(storepb.TransportKeysRecord), r.key
	case r.hasKey(record.Region, record.Trust):
		return new(storepb.TrustRecord), r.key
	case r.hasKey(record.Region, record.Membership):
		return new(storepb.Roster), r.key
	case r.isRegionRecordWithPrefix(record.UserKey("")):
		return new(storepb.User), r.key
	}
	return nil, nil
}

// CommandSecrets returns the wrapped secrets that a command would store.
func CommandSecrets(region string, c *storepb.Command) []WrappedSecret {
	m := c.ProtoReflect()
	body := m.WhichOneof(m.Descriptor().Oneofs().ByName("body"))
	if body == nil {
		return nil
	}
	return secretsIn(region, nil, m.Get(body).Message().Interface())
}

// secretsIn returns the wrapped secrets in the body of a command, or in the record with the given key.
func secretsIn(region string, key []byte, m proto.Message) (all []WrappedSecret) {
	add := func(b crypto.Binding, wrapped *[]byte) {
		if len(*wrapped) > 0 {
			all = append(all, WrappedSecret{b, wrapped})
		}
	}
	material := func(key, version []byte, algorithm uint32) crypto.Binding {
		return crypto.MaterialBinding(region, paddedID(key), paddedID(version), crypto.Algorithm(algorithm))
	}
	switch m := m.(type) {
	case *storepb.VersionRecord:
		add(material(key, key[record.IDBytes:], m.Algorithm), &m.Wrapped)
	case *storepb.CreateKey:
		add(material(m.KeyId, m.VersionId, m.Algorithm), &m.Wrapped)
	case *storepb.AddKeyVersion:
		add(material(m.KeyId, m.VersionId, m.Algorithm), &m.Wrapped)
	case *storepb.ImportKeyMaterial:
		add(material(m.KeyId, m.VersionId, m.Algorithm), &m.Wrapped)
	case *storepb.SyncReplicas:
		algorithms := map[string]uint32{}
		for _, share := range m.Keys {
			algorithms[string(share.KeyId)] = uint32(ShareAlgorithm(share))
		}
		for _, v := range m.Versions {
			add(material(v.KeyId, v.VersionId, algorithms[string(v.KeyId)]), &v.Material)
		}
	case *storepb.ImportTokenRecord:
		add(ImportTokenBinding(region, paddedID(m.KeyId), paddedID(key), m.Scheme), &m.Wrapped)
	case *storepb.CreateImportToken:
		add(ImportTokenBinding(region, paddedID(m.KeyId), paddedID(m.TokenHash), m.Scheme), &m.Wrapped)
	case *storepb.TransportKeysRecord:
		for _, k := range m.Keys {
			add(TransportBinding(region, k.Version), &k.Wrapped)
		}
	case *storepb.AddTransportKey:
		add(TransportBinding(region, m.Expected+1), &m.Wrapped)
	case *storepb.TrustRecord:
		for _, peer := range m.Regions {
			all = append(all, secretsIn(region, nil, &storepb.LinkRegion{Id: peer.Id, Link: peer.Link})...)
		}
	case *storepb.LinkRegion:
		if m.Link != nil {
			add(LinkBinding(region, m.Id, m.Link), &m.Link.Wrapped)
		}
	case *storepb.Roster:
		for _, ca := range []*storepb.Authority{m.GetNodes(), m.GetApi()} {
			if ca != nil {
				add(CABinding(region, ca.Chain), &ca.Wrapped)
			}
		}
	case *storepb.SetRoster:
		return secretsIn(region, nil, m.Roster)
	case *storepb.User:
		for _, k := range m.GetAccessKeys() {
			add(crypto.AccessKeyBinding(region, m.Id, k.Id), &k.Wrapped)
		}
	case *storepb.SyncPair:
		for _, c := range m.Request.GetChanges() {
			user := &storepb.User{Id: c.User.GetId(), AccessKeys: slices.Concat(c.AccessKeys, c.User.GetAccessKeys())}
			all = append(all, secretsIn(region, nil, user)...)
		}
		all = append(all, secretsIn(region, nil, cmp.Or(m.Replicas, new(storepb.SyncReplicas)))...)
	case *storepb.SetUser:
		return secretsIn(region, nil, m.User)
	}
	return all
}

// paddedID converts the start of b to an id. It accepts any length, because commands are validated only later.
func paddedID(b []byte) (id [record.IDBytes]byte) {
	copy(id[:], b)
	return id
}
