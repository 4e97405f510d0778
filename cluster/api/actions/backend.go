package actions

import (
	"context"

	"meridian/cluster"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Backend is the state and the keys behind the API, as one node sees them. *cluster.Node is one.
type Backend interface {
	// ReadWith runs f on a view of the state that is fresh. f may run twice and must change nothing but its answer.
	ReadWith(ctx context.Context, o cluster.ReadOptions, f func(v *store.View) error) error
	// Applied returns the index of the state that reads show; zero while there is none.
	Applied() uint64
	// Propose carries a command to every node and returns what it did.
	Propose(ctx context.Context, c *storepb.Command) (*storepb.Result, error)
	// CheckSpace fails if this node has no space to record a command. low says that its disk is nearly full.
	CheckSpace(c *storepb.Command) (low bool, err error)
	// Cipher returns the ready cipher of a key version.
	Cipher(v *store.View, k *store.Key, version crypto.VersionID) (crypto.Cipher, error)
	// PrivateKey returns the ready pair of a version of an asymmetric key.
	PrivateKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.PrivateKey, error)
	// Wrap seals key material under the key-encryption key of the region; Unwrap opens it for the same place.
	Wrap(b crypto.Binding, material []byte) ([]byte, error)
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
	// SelfCheck proves that wrapped material does what it is for.
	SelfCheck(b crypto.Binding, wrapped []byte) error
	// Fingerprint marks imported material, and SameMaterial tells whether a fingerprint is that of other material.
	Fingerprint(b crypto.Binding, material []byte) ([]byte, error)
	SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error)
	// TransportKey returns a version of the key pair under which data keys come in, 0 for the newest, and NewTransportKey
	// the command that makes the next one.
	TransportKey(v *store.View, version uint32) (*crypto.TransportKey, error)
	NewTransportKey(expected uint32) (*storepb.AddTransportKey, error)
	// Levels asks the nodes which feature levels their builds know.
	Levels(ctx context.Context) (cluster.Levels, error)
	// Membership returns the nodes of the region, to look at and change.
	Membership() *cluster.Membership
	// Recall asks what each node remembers of its callers, and SetMemory says what answers here.
	Recall(ctx context.Context, topic cluster.Topic, question []byte) []cluster.Recalled
	SetMemory(cluster.Topic, cluster.Memory)
	// Backups returns what makes them.
	Backups() *cluster.Backups
}
