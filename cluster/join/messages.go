package join

import (
	"encoding/json"
	"time"

	"meridian/cluster/roster"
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
}

// Response is the member's response to a Request.
type Response struct {
	Refusal string `json:"refusal,omitempty"` // why the join is rejected; if set, only Passing is valid too
	Passing bool   `json:"passing,omitempty"` // the rejection is temporary, so the request may be retried

	Node     string          `json:"node,omitempty"` // the id assigned to the host
	Nodes    Issued          `json:"nodes,omitzero"` // from the node CA
	API      Issued          `json:"api,omitzero"`   // from the API CA
	Book     json.RawMessage `json:"book,omitempty"` // the encoded peer list of package members
	Settings Settings        `json:"settings,omitzero"`
}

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
