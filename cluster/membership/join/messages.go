package join

import (
	"encoding/json"
	"time"

	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/membership/roster"
	"meridian/store/seal"
)

// ResponseTimeout bounds the time that a member takes to respond.
const ResponseTimeout = 30 * time.Second

// Request is the message that the joining host sends.
type Request struct {
	roster.Application
	Time    time.Time `json:"time"`     // the host's wall clock
	Level   uint32    `json:"level"`    // the highest feature level that the host's build supports
	APIKey  []byte    `json:"api_key"`  // public key (PKIX) for an API certificate; empty if it has one
	Hosts   []string  `json:"hosts"`    // the names and addresses for the API certificate
	RootKey string    `json:"root_key"` // id of the host's root key; empty if it needs the key
	// NodeKey is a new key of the host. A region that sends no shared key makes it a holder of the keyring instead.
	NodeKey *seal.Holder `json:"node_key,omitempty"`

	// Proof shows that the host has the join secret. It takes the place of a token's secret.
	Proof []byte `json:"proof,omitempty"`
	// Query asks only for the receiver's PeerStatus. It needs a Proof, and no other field is read.
	Query bool `json:"query,omitempty"`
}

// Response is the member's response to a Request.
type Response struct {
	Refusal string `json:"refusal,omitempty"` // why the join is rejected; if set, only Passing and Proof are valid too
	Passing bool   `json:"passing,omitempty"` // the rejection is temporary, so the request may be retried

	Node     string          `json:"node,omitempty"` // the id assigned to the host
	Nodes    Issued          `json:"nodes,omitzero"` // from the node CA
	API      Issued          `json:"api,omitzero"`   // from the API CA
	Book     json.RawMessage `json:"book,omitempty"` // the encoded peer list of package admission
	Settings Settings        `json:"settings,omitzero"`
	Forming  bool            `json:"forming,omitempty"`  // the node must not serve before the region has been formed
	Replaces string          `json:"replaces,omitempty"` // the member that is removed in favor of the new node
	// NodeKeyAdded is true if the host must install the key of Request.NodeKey as its node key, and gets no root key.
	NodeKeyAdded bool `json:"node_key_added,omitempty"`

	Proof  []byte      `json:"proof,omitempty"`  // shows that the receiver of a valid Request.Proof has the secret too
	Status *PeerStatus `json:"status,omitempty"` // the response to a query
}

// PeerStatus is the state of a host, as it tells the other hosts that have the join secret.
type PeerStatus struct {
	State PeerState `json:"state"`
	// Region and Account are those of a member's region. Any other host reports those that it was told to use. Its
	// Region is empty if it accepts any.
	Region  string `json:"region"`
	Account string `json:"account"`
	// Identity is the cluster id and data epoch of a member's region, which tell regions of the same name apart. It is
	// empty if the member does not know them yet.
	Identity []byte `json:"identity,omitempty"`

	// The remaining fields are set only by a host that is not a member.
	Address string   `json:"address,omitempty"`
	Peers   []string `json:"peers,omitempty"` // the sorted addresses of all hosts, including Address
	// Evidence is the reason why the region must have existed before, followed by what the operator should do. If any
	// host has such a reason, no host founds a region.
	Evidence string `json:"evidence,omitempty"`
	// JoinOnly makes a host with Evidence wait for the region, even if it is the first host, which would otherwise
	// fail.
	JoinOnly bool `json:"-"`
}

// PeerState says whether a host has a region.
type PeerState string

// The states of a host.
const (
	Empty   PeerState = "empty"   // the host has no data
	Joining PeerState = "joining" // the host has no data, but a member may have just admitted it
	Member  PeerState = "member"  // the host runs a node
)

// Issued holds the certificates that a new node receives from one CA. If the region does not have that CA's private
// key, at most Trusted is set.
type Issued struct {
	Certificate []byte `json:"certificate,omitempty"` // the node's certificate chain, PEM
	Trusted     []byte `json:"trusted,omitempty"`     // the CA certificates to trust, PEM
	Authority   []byte `json:"authority,omitempty"`   // the CA's fingerprint
}

// Settings are the values that all nodes of a region share but that are not part of the replicated state.
type Settings struct {
	Values         []string `json:"values"`             // configuration settings, as PATH=VALUE
	RootKey        []byte   `json:"root_key,omitempty"` // the contents of the root key file
	RootSecret     []byte   `json:"root_secret"`
	PreviousSecret []byte   `json:"previous_secret,omitempty"`
}

// Founding holds what a region that a [Starter] founds needs to know about its first hosts.
type Founding struct {
	Peers      []string            `json:"peers"`       // the addresses of all hosts that must join, including the founder
	JoinSecret joinsecret.Verifier `json:"join_secret"` // empty for a region of one that has no join secret
}
