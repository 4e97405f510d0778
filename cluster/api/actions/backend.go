package actions

import (
	"context"

	"meridian/cluster/keys/custody"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Backend gives actions access to the region's state and key material through one node. *node.Node implements it.
type Backend interface {
	// ReadWith runs f on an up-to-date view of the state. f may run several times, and must change nothing but the
	// response. The view is valid only while f runs.
	ReadWith(ctx context.Context, o node.ReadOptions, f func(v *store.View) error) error
	// LeaderTerm returns a context that is done when this node stops leading, or nil if it does not lead.
	LeaderTerm() context.Context
	// AwaitLeaderTerm waits until this node leads, and returns that context. It fails only when ctx is done.
	AwaitLeaderTerm(ctx context.Context) (context.Context, error)
	// Applied returns the log index of the state that reads see, or zero if there is no state yet.
	Applied() uint64
	// Propose replicates a command and returns the result of applying it.
	Propose(ctx context.Context, c *storepb.Command) (*storepb.Result, error)
	// CheckSpace fails if this node has no disk space for the command. low reports that the disk is nearly full.
	CheckSpace(c *storepb.Command) (low bool, err error)
	// Cipher returns the cipher of a symmetric key version.
	Cipher(v *store.View, k *store.Key, version crypto.VersionID) (crypto.Cipher, error)
	// PrivateKey returns the key pair of an asymmetric key version.
	PrivateKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.PrivateKey, error)
	// MACKey returns the key of an HMAC key version.
	MACKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.MACKey, error)
	// Wrap encrypts key material under the region's key-encryption key. Unwrap decrypts it, given the same binding.
	Wrap(b crypto.Binding, material []byte) ([]byte, error)
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
	// Derive returns the region's key for a purpose.
	Derive(crypto.Purpose) (crypto.Secret, error)
	// SelfCheck verifies that wrapped key material is usable.
	SelfCheck(b crypto.Binding, wrapped []byte) error
	// Fingerprint computes a fingerprint of imported key material. SameMaterial reports whether material matches one.
	Fingerprint(b crypto.Binding, material []byte) ([]byte, error)
	SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error)
	// TransportKey returns a version (0 for the newest) of the key pair to which other regions encrypt data keys.
	// NewTransportKey returns the command that adds the next version.
	TransportKey(v *store.View, version uint32) (*crypto.TransportKey, error)
	NewTransportKey(expected uint32) (*storepb.AddTransportKey, error)
	// Levels asks the nodes which feature levels their builds support.
	Levels(ctx context.Context) (node.Levels, error)
	// Status returns this node's status. Members asks every member for its status, and needs no leader.
	Status() protocol.NodeStatus
	Members(ctx context.Context) ([]protocol.MemberStatus, error)
	// Membership gives access to the region's list of nodes.
	Membership() *node.Membership
	// Custody gives access to the holders of the region's keyring, and to its rotation.
	Custody() *custody.Custody
	// These methods query all nodes for their node-local data on a topic, and register this node's handler for a topic.
	QueryPeers(ctx context.Context, topic node.Topic, question []byte) []node.PeerResponse
	HandlePeerQuery(node.Topic, node.PeerQueryHandler)
	// SetPurgeConfirmer registers the function that asks the partner before a paired key is purged.
	SetPurgeConfirmer(node.PurgeConfirmer)
	// Backups returns the node's source of backups.
	Backups() *node.Backups
}
