package join

import (
	"encoding/json"
	"time"

	"meridian/cluster/roster"
)

// Limit bounds the time that a member takes to answer.
const Limit = 30 * time.Second

// Request is what the host sends.
type Request struct {
	roster.Application
	Time    time.Time `json:"time"`
	Level   uint32    `json:"level"`    // the highest feature level that its build knows
	APIKey  []byte    `json:"api_key"`  // public, PKIX; none: it has a certificate for its API
	Hosts   []string  `json:"hosts"`    // that one is to be for
	RootKey string    `json:"root_key"` // id of the root key that it has; empty: it needs the key
}

// Answer is what the member sends.
type Answer struct {
	Refusal string `json:"refusal,omitempty"` // one line that says what to do; nothing else is set but Passing
	Passing bool   `json:"passing,omitempty"` // the same request may do later

	Node     string          `json:"node,omitempty"`
	Nodes    Issued          `json:"nodes,omitzero"`
	API      Issued          `json:"api,omitzero"`
	Book     json.RawMessage `json:"book,omitempty"` // of package members
	Settings Settings        `json:"settings,omitzero"`
}

// Issued is what a node has from one authority. Where the region does not have its key, there is only Trusted, or nothing.
type Issued struct {
	Certificate []byte `json:"certificate,omitempty"` // PEM
	Trusted     []byte `json:"trusted,omitempty"`     // PEM
	Authority   []byte `json:"authority,omitempty"`   // its fingerprint
}

// Settings are what all nodes of a region have alike, outside its state.
type Settings struct {
	Values         []string `json:"values"`             // of the configuration, as PATH=VALUE
	RootKey        []byte   `json:"root_key,omitempty"` // the file
	RootSecret     []byte   `json:"root_secret"`
	PreviousSecret []byte   `json:"previous_secret,omitempty"`
}
