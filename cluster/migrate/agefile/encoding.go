package agefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"filippo.io/age/plugin"

	"meridian/crypto"
)

// Parameters are the content of a recipient or identity string.
type Parameters struct {
	Key     string          `json:"key,omitempty"`     // an alias, id or ARN; only a recipient has one
	Context json.RawMessage `json:"context,omitempty"` // the encryption context, as the API takes it
	// PostQuantum makes a recipient a [PostQuantumRecipient].
	PostQuantum bool `json:"pq,omitempty"`
}

// EncodeRecipient returns the string with which age encrypts under a key.
func EncodeRecipient(p Parameters) (string, error) {
	data, err := json.Marshal(p)
	if err != nil {
		return "", err
	}
	return plugin.EncodeRecipient(Name, data), nil
}

// EncodeIdentity returns the string with which age decrypts the files of an encryption context, which may be empty.
func EncodeIdentity(contextJSON string) (string, error) {
	if contextJSON == "" {
		return plugin.EncodeIdentity(Name, nil), nil
	}
	data, err := json.Marshal(Parameters{Context: json.RawMessage(contextJSON)})
	if err != nil {
		return "", err
	}
	return plugin.EncodeIdentity(Name, data), nil
}

// ParseRecipient parses the data of a recipient string.
func ParseRecipient(data []byte) (Parameters, error) {
	p, err := parseParameters(data)
	if err == nil && p.Key == "" {
		err = errors.New("it names no key")
	}
	if err != nil {
		return Parameters{}, fmt.Errorf("invalid recipient: %w; create one with meridian file recipient", err)
	}
	return p, nil
}

// ParseIdentity parses the data of an identity string.
func ParseIdentity(data []byte) (Parameters, error) {
	if len(data) == 0 {
		return Parameters{}, nil
	}
	p, err := parseParameters(data)
	if err == nil && (p.Key != "" || p.PostQuantum) {
		err = errors.New("it has the fields of a recipient")
	}
	if err != nil {
		return Parameters{}, fmt.Errorf("invalid identity: %w; create one with meridian file identity", err)
	}
	return p, nil
}

func parseParameters(data []byte) (Parameters, error) {
	var p Parameters
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&p); err != nil {
		return p, err
	}
	if decoder.InputOffset() != int64(len(data)) {
		return p, errors.New("data follows the JSON object")
	}
	_, err := crypto.ParseContext(p.Context)
	return p, err
}
