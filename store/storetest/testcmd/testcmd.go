// Package testcmd builds the commands that set up the store of a test. It does not import the store, so that the
// store's own tests can use it.
package testcmd

import "meridian/store/storepb"

// InitRegion returns the command that initializes the region r1 of account 1 at a feature level. Its keyring and its
// canary are placeholders. The caller sets the command's id, version and timestamp.
func InitRegion(featureLevel uint32) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_InitRegion{InitRegion: &storepb.InitRegion{
		ClusterId:    []byte("cluster id 00001"),
		DataEpoch:    []byte("data epoch 00001"),
		Region:       "r1",
		Account:      "1",
		Keyrings:     []*storepb.WrappedKeyring{{Provider: "file", KeyId: "k1", Ciphertext: []byte("keyring")}},
		Canary:       []byte("canary"),
		FeatureLevel: featureLevel,
	}}}
}
