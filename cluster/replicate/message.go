package replicate

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Limits of one request. Together they keep the receiver's command within the limit of its Raft log.
const (
	MaxKeysPerRequest     = 64
	MaxVersionsPerRequest = 256
	// MaxShareBytes bounds the shares of a request, and thus of one key: about 3,000 versions, or 400 long aliases.
	MaxShareBytes = 112 << 10
	// maxMaterialBytes bounds the key material of a request, with the initial properties of its keys.
	maxMaterialBytes = 96 << 10
	maxRequestBytes  = MaxShareBytes + maxMaterialBytes + 8<<10
	// MaxCommandBytes bounds the command that a request becomes, once the receiver has wrapped its key material.
	MaxCommandBytes = maxRequestBytes + MaxVersionsPerRequest*(crypto.WrapOverhead+crypto.FingerprintBytes+8) + 4<<10

	challengeBytes = 16
	// idsAndFraming is what a secret adds to a request beyond its own length.
	idsAndFraming = 48
)

// decode parses a message from another region. An unknown field is an error, because it may change the meaning of the
// known ones.
func decode(encoded []byte, m proto.Message) error {
	if proto.Unmarshal(encoded, m) != nil {
		return errors.New("it is malformed")
	}
	if name := store.FindUnknownField(m); name != "" {
		return fmt.Errorf("%s has a field that this build does not know", name)
	}
	return nil
}

// DecodeRequest parses a request, and checks its limits and its shares.
func DecodeRequest(encoded []byte, from string) (*storepb.SyncRequest, error) {
	if len(encoded) > maxRequestBytes {
		return nil, fmt.Errorf("it has more than %d bytes", maxRequestBytes)
	}
	r := new(storepb.SyncRequest)
	switch err := decode(encoded, r); {
	case err != nil:
		return nil, err
	case len(r.Challenge) != challengeBytes:
		return nil, errors.New("it has no challenge")
	case len(r.Keys) > MaxKeysPerRequest:
		return nil, fmt.Errorf("it has more than %d keys", MaxKeysPerRequest)
	}
	replicas := &storepb.SyncReplicas{From: from, Keys: r.Keys}
	if r.Pair != nil {
		return r, store.CheckPairSync(&storepb.SyncPair{Request: r.Pair, Replicas: replicas})
	}
	return r, store.CheckSync(replicas)
}
