package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
)

// keyUseCounts counts the keys by how the drill exercised them.
type keyUseCounts struct {
	Decrypted       uint64 `json:"decrypted"`
	Signed          uint64 `json:"signed"`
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
		case k.Usage == "SIGN/VERIFY":
			u.Signed++
			check = (*keyTrial).checkSigning
		default:
			u.Decrypted++
		}
		group.Go(func() error { return exerciseKey(ctx, s, region, k, check) })
	}
	return group.Wait()
}

// keyTrial makes the API calls that exercise one key. After a call fails, the remaining calls are skipped and err holds
// the failure.
type keyTrial struct {
	ctx     context.Context
	session *cli.Session
	key     *store.Key
	payload string // random bytes in Base64, used as both plaintext and digest
	err     error
}

// exerciseKey makes a disabled or pending-deletion key usable on the scratch node, and runs check on it.
func exerciseKey(
	ctx context.Context, s *cli.Session, region string, k *store.Key, check func(*keyTrial) bool,
) error {
	payload := make([]byte, 32)
	if schemes := k.Algorithm().SignatureSchemes(); len(schemes) > 0 {
		payload = make([]byte, schemes[0].DigestBytes())
	}
	rand.Read(payload)
	t := &keyTrial{ctx: ctx, session: s, key: k, payload: base64.StdEncoding.EncodeToString(payload)}
	var scope []string
	if r := k.Replication; replica.IsBlocked(r) { // only another order lifts an order, and only a primary gives one
		lost := strings.Join(replica.Others(r, region), ",")
		promotion := map[string]string{"KeyId": k.ID.String(), "Region": region, "Lost": lost}
		_, t.err = s.CallMeridian(ctx, protocol.ActionUpdatePrimaryRegion, promotion, nil)
		scope = []string{"Scope", "all"}
	}
	switch k.State {
	case store.Disabled:
		t.call(protocol.ActionEnableKey, scope...)
	case store.PendingDeletion:
		t.call(protocol.ActionCancelKeyDeletion, scope...)
	}
	if !check(t) {
		cause := cmp.Or(t.err, errors.New("the node returned a wrong result"))
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf("key %s failed the drill: %w", k.ID, cause))
	}
	return nil
}

// trialResponse has the response fields that the drill reads. Value is the signature from AsymmetricSign, or the
// boolean from AsymmetricVerify.
type trialResponse struct {
	CiphertextBlob, Plaintext string
	Value                     any
}

// call calls action on the key. pairs holds further parameters as alternating names and values. A failure is stored in
// t.err; once that is set, call sends nothing and returns an empty response.
func (t *keyTrial) call(action string, pairs ...string) (response trialResponse) {
	params := map[string]string{"KeyId": t.key.ID.String()}
	for pair := range slices.Chunk(pairs, 2) {
		params[pair[0]] = pair[1]
	}
	if t.err == nil {
		_, t.err = t.session.Send(t.ctx, action, params, &response)
	}
	return response
}

// callAsymmetric is like call, and adds the key's primary version and the algorithm.
func (t *keyTrial) callAsymmetric(action, scheme string, pairs ...string) trialResponse {
	return t.call(action, append(pairs, "KeyVersionId", t.key.PrimaryVersion.String(), "Algorithm", scheme)...)
}

// checkEncryption reports whether the payload survives an encrypt and decrypt round trip.
func (t *keyTrial) checkEncryption() bool {
	if t.key.Algorithm().Kind() == crypto.KindCipher {
		blob := t.call(protocol.ActionEncrypt, "Plaintext", t.payload).CiphertextBlob
		return t.call(protocol.ActionDecrypt, "CiphertextBlob", blob).Plaintext == t.payload
	}
	scheme := string(t.key.Algorithm().EncryptionSchemes()[0])
	blob := t.callAsymmetric(protocol.ActionAsymmetricEncrypt, scheme, "Plaintext", t.payload).CiphertextBlob
	return t.callAsymmetric(protocol.ActionAsymmetricDecrypt, scheme, "CiphertextBlob", blob).Plaintext == t.payload
}

// checkSigning reports whether the key verifies its own signature of the payload.
func (t *keyTrial) checkSigning() bool {
	scheme := string(t.key.Algorithm().SignatureSchemes()[0])
	signature, _ := t.callAsymmetric(protocol.ActionAsymmetricSign, scheme, "Digest", t.payload).Value.(string)
	verified := t.callAsymmetric(protocol.ActionAsymmetricVerify, scheme, "Digest", t.payload, "Value", signature)
	return verified.Value == true
}
