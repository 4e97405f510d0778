package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
	"meridian/store"
)

// usage counts keys by what a drill has done with them.
type usage struct {
	Decrypted       uint64 `json:"decrypted"`
	Signed          uint64 `json:"signed"`
	WithoutMaterial uint64 `json:"without_material"`
}

const (
	keysAtOnce = 16
	keysInPage = 5000
)

func useKeys(ctx context.Context, s *scratchNode) (u usage, err error) {
	for offset := 0; ; offset += keysInPage {
		var page []*store.Key
		err := s.node.Read(ctx, func(v *store.View) (err error) {
			page, _, err = v.Keys(offset, keysInPage, nil)
			return err
		})
		if err == nil {
			err = u.usePage(ctx, s.session, page)
		}
		if err != nil || len(page) < keysInPage {
			return u, err
		}
	}
}

func (u *usage) usePage(ctx context.Context, s *cli.Session, page []*store.Key) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(keysAtOnce)
	for _, k := range page {
		use := (*trial).decrypt
		switch {
		case k.Versions == 0, !k.MaterialExpires.IsZero() && time.Until(k.MaterialExpires) < time.Minute:
			u.WithoutMaterial++
			continue
		case k.Usage == "SIGN/VERIFY":
			u.Signed = u.Signed + 1
			use = (*trial).sign
		default:
			u.Decrypted++
		}
		group.Go(func() error { return try(ctx, s, k, use) })
	}
	return group.Wait()
}

// trial is the calls with one key. After the first that fails no more are made.
type trial struct {
	ctx     context.Context
	session *cli.Session
	key     *store.Key
	text    string // Base64, as long as a digest
	err     error
}

func try(ctx context.Context, s *cli.Session, k *store.Key, use func(*trial) bool) error {
	text := make([]byte, crypto.DigestBytes)
	rand.Read(text)
	t := &trial{ctx: ctx, session: s, key: k, text: base64.StdEncoding.EncodeToString(text)}
	switch k.State {
	case store.Disabled:
		t.call(protocol.ActionEnableKey)
	case store.PendingDeletion:
		t.call(protocol.ActionCancelKeyDeletion)
	}
	if !use(t) {
		return cli.Fail(cli.ExitVerification, fmt.Errorf("key %s fails the drill: %w", k.ID, cmp.Or(t.err, errors.New("its answer is wrong"))))
	}
	return nil
}

type answer struct {
	CiphertextBlob, Plaintext string
	Value                     any
}

func (t *trial) call(action string, pairs ...string) (a answer) {
	params := map[string]string{"KeyId": t.key.ID.String()}
	for pair := range slices.Chunk(pairs, 2) {
		params[pair[0]] = pair[1]
	}
	if t.err == nil {
		_, t.err = t.session.Send(t.ctx, action, params, &a)
	}
	return a
}

func (t *trial) withPair(action, scheme string, pairs ...string) answer {
	return t.call(action, append(pairs, "KeyVersionId", t.key.PrimaryVersion.String(), "Algorithm", scheme)...)
}

func (t *trial) decrypt() bool {
	if t.key.Algorithm().Symmetric() {
		return t.call(protocol.ActionDecrypt, "CiphertextBlob", t.call(protocol.ActionEncrypt, "Plaintext", t.text).CiphertextBlob).Plaintext == t.text
	}
	scheme := string(t.key.Algorithm().EncryptionSchemes()[0])
	blob := t.withPair(protocol.ActionAsymmetricEncrypt, scheme, "Plaintext", t.text).CiphertextBlob
	return t.withPair(protocol.ActionAsymmetricDecrypt, scheme, "CiphertextBlob", blob).Plaintext == t.text
}

func (t *trial) sign() bool {
	scheme := string(t.key.Algorithm().SignatureSchemes()[0])
	signature, _ := t.withPair(protocol.ActionAsymmetricSign, scheme, "Digest", t.text).Value.(string)
	return t.withPair(protocol.ActionAsymmetricVerify, scheme, "Digest", t.text, "Value", signature).Value == true
}
