package agefile

import (
	"errors"
	"fmt"

	"filippo.io/age"

	"meridian/crypto"
)

// Name is the type of the stanza, and the name of the plugin.
const Name = "meridian"

// MaxStanzas is the number of stanzas that an Identity tries. It bounds the calls that a crafted file can cause.
const MaxStanzas = 8

const fileKeyBytes = 16

// ErrNoStanza means that an age file has only other types of recipient.
var ErrNoStanza = fmt.Errorf("the file is not encrypted under a Meridian key: %w", age.ErrIncorrectIdentity)

// Recipient is an [age.Recipient] that wraps the file key with one call of the function, which returns a ciphertext
// blob.
type Recipient func(fileKey []byte) (blob []byte, err error)

// Wrap returns the stanza for a file key.
func (encrypt Recipient) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	blob, err := encrypt(fileKey)
	if err != nil {
		return nil, err
	}
	stanza := &age.Stanza{Type: Name, Body: blob}
	if err := checkStanza(stanza); err != nil {
		return nil, fmt.Errorf("the endpoint's ciphertext could not be decrypted later: %w", err)
	}
	return []*age.Stanza{stanza}, nil
}

// PostQuantumRecipient writes the same stanza as its Recipient, and tells age that a quantum computer cannot unwrap it,
// because the master key is symmetric. age then refuses to add a classical recipient, which would expose the file.
type PostQuantumRecipient struct{ Recipient }

// WrapWithLabels implements [age.RecipientWithLabels].
func (r PostQuantumRecipient) WrapWithLabels(fileKey []byte) (_ []*age.Stanza, labels []string, _ error) {
	stanzas, err := r.Wrap(fileKey)
	return stanzas, []string{"postquantum"}, err
}

// Identity is an [age.Identity] that unwraps the file key with the function, which decrypts a ciphertext blob.
type Identity func(blob []byte) (fileKey []byte, err error)

// Unwrap returns the file key from the first stanza that decrypts. It returns ErrNoStanza if no stanza has our type,
// and otherwise the errors of all that it tried.
func (decrypt Identity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	var failures []error
	for _, stanza := range stanzas {
		if stanza.Type != Name {
			continue
		}
		if len(failures) == MaxStanzas {
			failures = append(failures, fmt.Errorf("only the file's first %d Meridian keys were tried", MaxStanzas))
			break
		}
		fileKey, err := decrypt.unwrapStanza(stanza)
		if err == nil {
			return fileKey, nil
		}
		failures = append(failures, err)
	}
	if len(failures) == 0 {
		return nil, ErrNoStanza
	}
	return nil, errors.Join(failures...)
}

func (decrypt Identity) unwrapStanza(stanza *age.Stanza) ([]byte, error) {
	if err := checkStanza(stanza); err != nil {
		return nil, corrupt(err)
	}
	fileKey, err := decrypt(stanza.Body)
	if err != nil {
		return nil, err
	}
	if len(fileKey) != fileKeyBytes {
		clear(fileKey)
		return nil, corrupt(errors.New("the stanza holds something other than a file key"))
	}
	return fileKey, nil
}

// checkStanza rejects a stanza of our type that no region could unwrap.
func checkStanza(stanza *age.Stanza) error {
	if len(stanza.Args) > 0 {
		return errors.New("the stanza has unknown arguments")
	}
	blob, err := crypto.ParseBlob(stanza.Body)
	if err != nil || blob.Text {
		return errors.New("the stanza's body is not a wrapped file key")
	}
	return nil
}
