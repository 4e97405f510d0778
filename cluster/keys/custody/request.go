package custody

import (
	"encoding/json"
	"regexp"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store/seal"
)

// MaxRequestBytes limits Request.Sealed.
const MaxRequestBytes = 4096

// Request asks for a change of the key holders. It is encrypted with the authentication key of a current holder, so an
// access key alone cannot make one. A replay has no effect, because a removed key never returns.
type Request struct {
	KeyID  string // the id of that holder's key
	Sealed []byte
}

// addition and removal are the contents of requests.
type addition struct {
	Name   string              `json:"name"`
	Kind   protocol.HolderKind `json:"kind"`
	Holder seal.Holder         `json:"holder"`
}

type removal struct {
	KeyID string `json:"key_id"`
}

const (
	purposeAdd    = "meridian/add-holder/1/"
	purposeRemove = "meridian/remove-holder/1/"
)

var holderName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// CheckName returns an error unless name can be the name of a shared or recovery key.
func CheckName(name string) error {
	if !holderName.MatchString(name) {
		return reject("a holder's name must be 1 to 64 letters, digits, '.', '_' or '-', and start with a " +
			"letter or digit")
	}
	return nil
}

// NewAddRequest returns the request to add a shared or recovery key, authorized by a current holder.
func NewAddRequest(region, name string, kind protocol.HolderKind, added, current seal.Holder) (Request, error) {
	return sealRequest(current, purposeAdd+region, addition{name, kind, added})
}

// NewRemoveRequest returns the request to remove the holder with a key id. kept is a shared or recovery key that stays.
// The caller must have seen that key open a backup.
func NewRemoveRequest(region, keyID string, kept seal.Holder) (Request, error) {
	return sealRequest(kept, purposeRemove+region, removal{keyID})
}

func sealRequest[T addition | removal](by seal.Holder, purpose string, content T) (Request, error) {
	plaintext, err := json.Marshal(content)
	if err != nil {
		return Request{}, err
	}
	defer clear(plaintext)
	sealed, err := by.SealRequest(plaintext, []byte(purpose))
	return Request{KeyID: by.KeyID, Sealed: sealed}, err
}

func openRequest[T addition | removal](d *draft, purpose string, r Request) (content T, err error) {
	by := findByKey(d.Content.Holders, r.KeyID)
	if by == nil {
		return content, reject("the key %q is not a holder of the keyring of %s: see meridian seal status",
			r.KeyID, d.region.Region)
	}
	plaintext, err := keys.HolderKeys(by).OpenRequest(r.Sealed, []byte(purpose+d.region.Region))
	defer plaintext.Wipe()
	if err != nil || json.Unmarshal(plaintext, &content) != nil {
		return content, reject("the request was not made with the key of the holder %s for %s",
			by.Name, d.region.Region)
	}
	return content, nil
}
