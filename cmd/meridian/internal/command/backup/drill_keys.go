package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
)

// keyUseCounts counts the keys by how the drill exercised them.
type keyUseCounts struct {
	Decrypted       uint64 `json:"decrypted"`
	Signed          uint64 `json:"signed"`
	ComputedMAC     uint64 `json:"computed_mac"`
	DerivedSecret   uint64 `json:"derived_secret"` // by key agreement or decapsulation
	WithoutMaterial uint64 `json:"without_material"`
}

const (
	maxConcurrentKeys = 16
	keyPageSize       = 5000
)

// exerciseKeys uses every key of the scratch node once through the API, except keys whose material is missing or about
// to expire. It stops at the first failure.
func exerciseKeys(ctx context.Context, s *scratchNode) (u keyUseCounts, err error) {
	for offset := 0; ; offset += keyPageSize {
		var page []*store.Key
		var region store.Region
		err := s.node.Read(ctx, func(v *store.View) (err error) {
			region, _ = v.Region()
			page, _, err = v.Keys(offset, keyPageSize, nil)
			return err
		})
		if err == nil {
			err = u.exercisePage(ctx, s.session, region.Region, page)
		}
		if err != nil || len(page) < keyPageSize {
			return u, err
		}
	}
}

// exercisePage exercises the keys concurrently and counts them. It skips keys whose material is missing or expires
// within a minute.
func (u *keyUseCounts) exercisePage(ctx context.Context, s *cli.Session, region string, page []*store.Key) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentKeys)
	for _, k := range page {
		check := (*keyTrial).checkEncryption
		switch {
		case k.Versions == 0, !k.MaterialExpires.IsZero() && time.Until(k.MaterialExpires) < time.Minute:
			u.WithoutMaterial++
			continue
		case k.Usage == crypto.UsageSign:
			u.Signed++
			check = (*keyTrial).checkSigning
		case k.Usage == crypto.UsageMAC:
			u.ComputedMAC++
			check = (*keyTrial).checkMAC
		case k.Usage == crypto.UsageKeyAgreement:
			u.DerivedSecret++
			check = (*keyTrial).checkKeyAgreement
		case k.Usage == crypto.UsageEncapsulate:
			u.DerivedSecret++
			check = (*keyTrial).checkEncapsulation
		default:
			u.Decrypted++
		}
		group.Go(func() error { return exerciseKey(ctx, s, region, k, check) })
	}
	return group.Wait()
}

// keyTrial makes the API calls that exercise one key. After a call fails, err holds the failure.
type keyTrial struct {
	ctx     context.Context
	session *cli.Session
	key     *store.Key
	payload string // random bytes in Base64, used as plaintext, digest or message
	err     error
}

// exerciseKey makes a disabled or pending-deletion key usable on the scratch node, and runs check on it.
func exerciseKey(
	ctx context.Context, s *cli.Session, region string, k *store.Key, check func(*keyTrial) bool,
) error {
	payload := make([]byte, 32)
	if schemes := k.Algorithm().SignatureSchemes(); len(schemes) > 0 && schemes[0].DigestBytes() > 0 {
		payload = make([]byte, schemes[0].DigestBytes())
	}
	rand.Read(payload)
	t := &keyTrial{ctx: ctx, session: s, key: k, payload: base64.StdEncoding.EncodeToString(payload)}
	scope := kms.ScopeDefault
	// Only another global change lifts a global disable, and only the primary region can make one.
	if r := k.Replication; replica.IsBlocked(r) {
		promotion := kms.ReplicaChange{KeyID: k.ID.String(), Region: region}
		t.err = s.UpdatePrimaryRegion(ctx, promotion, replica.Others(r, region)...)
		scope = kms.ScopeAll
	}
	switch {
	case t.err != nil:
	case k.State == store.Disabled:
		_, t.err = s.EnableKey(ctx, k.ID.String(), scope)
	case k.State == store.PendingDeletion:
		_, t.err = s.CancelKeyDeletion(ctx, k.ID.String(), scope)
	}
	if t.err != nil || !check(t) {
		cause := cmp.Or(t.err, errors.New("the node returned a wrong result"))
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf("key %s failed the drill: %w", k.ID, cause))
	}
	return nil
}

// keyPairUse selects the key's primary version and an algorithm.
func (t *keyTrial) keyPairUse(scheme string) kms.KeyPairUse {
	return kms.KeyPairUse{KeyID: t.key.ID.String(), KeyVersionID: t.key.PrimaryVersion.String(), Algorithm: scheme}
}

// checkEncryption reports whether the payload survives an encrypt and decrypt round trip.
func (t *keyTrial) checkEncryption() bool {
	if t.key.Algorithm().Kind() == crypto.KindCipher {
		var result kms.CryptoResult
		request := kms.EncryptRequest{KeyID: t.key.ID.String(), Plaintext: client.Plaintext(t.payload)}
		result, t.err = t.session.Encrypt(t.ctx, request)
		if t.err == nil {
			result, t.err = t.session.Decrypt(t.ctx, kms.DecryptRequest{CiphertextBlob: result.Ciphertext})
		}
		return string(result.Plaintext) == t.payload
	}
	scheme := string(t.key.Algorithm().EncryptionSchemes()[0])
	var result kms.CryptoResult
	result, t.err = t.session.AsymmetricEncrypt(t.ctx, t.keyPairUse(scheme), client.Plaintext(t.payload))
	if t.err == nil {
		result, t.err = t.session.AsymmetricDecrypt(t.ctx, t.keyPairUse(scheme), result.Ciphertext)
	}
	return string(result.Plaintext) == t.payload
}

// checkSigning reports whether the key verifies its own signature of the payload.
func (t *keyTrial) checkSigning() bool {
	scheme := string(t.key.Algorithm().SignatureSchemes()[0])
	var signature kms.Signature
	var verified kms.Verification
	signature, _, t.err = t.session.AsymmetricSign(t.ctx, t.keyPairUse(scheme), t.payload)
	if t.err == nil {
		verified, _, t.err = t.session.AsymmetricVerify(t.ctx, t.keyPairUse(scheme), t.payload, signature.Value)
	}
	return verified.Valid
}

// checkMAC reports whether the key verifies its own MAC of the payload.
func (t *keyTrial) checkMAC() bool {
	request := kms.MACRequest{KeyID: t.key.ID.String(), Message: client.Plaintext(t.payload)}
	var mac kms.MAC
	var verified kms.MACVerification
	mac, t.err = t.session.GenerateMac(t.ctx, request)
	if t.err == nil {
		verified, t.err = t.session.VerifyMac(t.ctx, request, mac.Value)
	}
	return verified.Valid
}

// checkKeyAgreement reports whether the key derives the same secret as a temporary key pair of this process.
func (t *keyTrial) checkKeyAgreement() bool {
	var peer *crypto.PrivateKey
	var want crypto.Secret
	var got client.Plaintext
	public := t.fetchPublicKey()
	if t.err == nil {
		peer, t.err = crypto.GenerateKey(t.key.Algorithm())
	}
	if t.err == nil {
		want, t.err = peer.SharedSecret(public)
	}
	if t.err == nil {
		peerKey := base64.StdEncoding.EncodeToString(peer.Public().DER())
		got, t.err = t.session.DeriveSharedSecret(t.ctx, t.key.ID.String(), t.key.PrimaryVersion.String(), peerKey)
	}
	return t.err == nil && string(got) == base64.StdEncoding.EncodeToString(want)
}

// checkEncapsulation reports whether the key recovers a secret that this process has encapsulated.
func (t *keyTrial) checkEncapsulation() bool {
	var ciphertext []byte
	var want crypto.Secret
	var got client.Plaintext
	public := t.fetchPublicKey()
	if t.err == nil {
		want, ciphertext, t.err = public.Encapsulate()
	}
	if t.err == nil {
		blob := base64.StdEncoding.EncodeToString(ciphertext)
		got, t.err = t.session.Decapsulate(t.ctx, t.key.ID.String(), t.key.PrimaryVersion.String(), blob)
	}
	return t.err == nil && string(got) == base64.StdEncoding.EncodeToString(want)
}

// fetchPublicKey returns the public key of the key's primary version, unless it sets t.err.
func (t *keyTrial) fetchPublicKey() (public *crypto.PublicKey) {
	var fetched kms.PublicKey
	var der []byte
	fetched, t.err = t.session.GetPublicKey(t.ctx, t.key.ID.String(), t.key.PrimaryVersion.String())
	if t.err == nil {
		der, t.err = fetched.DER()
	}
	if t.err == nil {
		public, t.err = crypto.ParsePublicKey(t.key.Algorithm(), der)
	}
	return public
}
