package keys

import (
	"crypto/sha256"
	"fmt"

	"meridian/crypto"
	"meridian/store/storepb"
)

// LinkBinding binds a link's secret to the peer and its transport key. An attacker who can write to the state, but lacks
// the keyring, therefore cannot redirect key material.
func LinkBinding(region, peer string, link *storepb.Link) crypto.Binding {
	name := fmt.Sprintf("%s/%d/%x", peer, link.TransportVersion, sha256.Sum256(link.TransportKey))
	return crypto.Binding{Region: region, Purpose: crypto.PurposeLink, Name: name}
}
