package keys

import (
	"errors"
	"fmt"

	"meridian/crypto"
	"meridian/store"
)

// canary is a known plaintext that the region stores wrapped. Unwrapping it proves that a keyring is the region's own.
const canary = "meridian canary: the keyring of this region is open"

func canaryBinding(region string, clusterID []byte) crypto.Binding {
	b := crypto.Binding{Region: region, Purpose: crypto.PurposeCanary}
	copy(b.KeyID[:], clusterID)
	return b
}

// checkCanary returns an error unless ring unwraps the region's canary to the expected plaintext.
func checkCanary(ring unwrapper, region store.Region) error {
	text, err := ring.Unwrap(canaryBinding(region.Region, region.ClusterID), region.Canary)
	if err != nil {
		return fmt.Errorf("the region's canary: %w", err)
	}
	defer text.Wipe()
	if string(text) != canary {
		return errors.New("cluster: the region's canary decrypts to an unexpected value")
	}
	return nil
}
