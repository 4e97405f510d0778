package daemon

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"meridian/cluster/access"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/config"
)

// readRootAccessKeys reads the root user's access keys: the current key, followed by the previous key if one is
// configured.
func readRootAccessKeys(cfg *config.RootKey) ([]access.RootKey, error) {
	signature, _ := protocol.ParseSignature(cfg.MinSignature) // validated when the configuration was loaded
	secret, err := cfg.Secret.Read(os.LookupEnv)
	if err != nil {
		return nil, fmt.Errorf("access.root.secret: %w", err)
	}
	keys := []access.RootKey{{ID: cfg.ID, Secret: secret, MinSignature: signature}}
	if cfg.Previous.ID != "" {
		secret, err = cfg.Previous.Secret.Read(os.LookupEnv)
		if err != nil {
			return nil, fmt.Errorf("access.root.previous.secret: %w", err)
		}
		signature, _ = protocol.ParseSignature(cmp.Or(cfg.Previous.MinSignature, cfg.MinSignature))
		keys = append(keys, access.RootKey{ID: cfg.Previous.ID, Secret: secret, MinSignature: signature})
	}
	return keys, nil
}

// loadRootAccessKeys reads the access keys of the account's root user, and sets s.identities and s.rootKeysDigest from
// them.
func (s *server) loadRootAccessKeys() error {
	keys, err := readRootAccessKeys(&s.cfg.Access.Root)
	if err != nil {
		return err
	}
	s.rootKeys = keys
	s.storeRootKeysDigest(keys)
	s.identities, err = access.NewRoot(s.cfg.Region.Account, keys...)
	return err
}

// dropsSecret reports whether an access key of before has a secret that no access key of after has.
func dropsSecret(before, after []access.RootKey) bool {
	return slices.ContainsFunc(before, func(old access.RootKey) bool {
		return !slices.ContainsFunc(after, func(k access.RootKey) bool { return bytes.Equal(k.Secret, old.Secret) })
	})
}

// storeRootKeysDigest stores a digest of the root user's access keys. The digest does not depend on which key is the
// current one and which the previous one.
func (s *server) storeRootKeysDigest(keys []access.RootKey) {
	sum := sha256.New()
	byID := func(a, b access.RootKey) int { return strings.Compare(a.ID, b.ID) }
	for _, k := range slices.SortedFunc(slices.Values(keys), byID) {
		fmt.Fprintf(sum, "%q %d ", k.ID, len(k.Secret))
		sum.Write(k.Secret)
	}
	s.rootKeysDigest.Store(new(sum.Sum(nil)))
}

// queryRootUse asks all members when any of the given root access keys last signed a request. The result lists the
// members that did not respond, and is nil if no member has the information.
func queryRootUse(
	ctx context.Context,
	queryMembers func(context.Context, node.Topic, []byte) []node.PeerResponse,
	ids []string,
) *protocol.RootKeyUsage {
	var use protocol.RootKeyUsage
	for _, id := range ids {
		request, _ := json.Marshal(access.ActivityQuery{AccessKeyID: id}) // marshaling strings cannot fail
		for _, r := range queryMembers(ctx, access.Topic, request) {
			var a access.ActivityResponse
			failed := r.Err != nil || json.Unmarshal(r.Answer, &a) != nil
			if failed && !slices.Contains(use.UnreachableNodes, r.Node) {
				use.UnreachableNodes = append(use.UnreachableNodes, r.Node)
			}
			if a.LastUsed.After(use.LastUsed) {
				use.LastUsed = a.LastUsed
			}
			if a.Since.After(use.KnownSince) {
				use.KnownSince = a.Since.UTC()
			}
		}
	}
	if use.KnownSince.IsZero() {
		return nil
	}
	return &use
}
