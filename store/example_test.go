package store_test

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/store"
	"meridian/store/storepb"
)

// The first entry of a log creates the region. A command carries its own time and ids, so every node gets the same state.
func Example() {
	dir, err := os.MkdirTemp("", "store")
	panicOn(err)
	defer os.RemoveAll(dir)
	s, err := store.Open(store.Config{Path: filepath.Join(dir, "state.db")})
	panicOn(err)
	defer s.Close()

	id := []byte("16 random bytes.")
	command, err := proto.Marshal(&storepb.Command{
		Version:     store.CommandVersion,
		Id:          id,
		StampUnixMs: time.Now().UnixMilli(),
		Body: &storepb.Command_InitRegion{InitRegion: &storepb.InitRegion{
			ClusterId:    id,
			DataEpoch:    id,
			Region:       "east",
			Account:      "1",
			FeatureLevel: store.FeatureLevel,
			Keyrings:     []*storepb.WrappedKeyring{{Provider: "file", KeyId: "root", Ciphertext: []byte("opaque")}},
			Canary:       []byte("opaque"),
		}},
	})
	panicOn(err)
	results, err := s.Apply([]store.Entry{{Index: 1, Term: 1, Kind: store.Command, Data: command}})
	panicOn(err)

	view, err := s.View()
	panicOn(err)
	defer view.Close()
	region, _ := view.Region()
	fmt.Println(results[0].Code, region.Region)
	// Output: OK east
}

func panicOn(err error) {
	if err != nil {
		panic(err)
	}
}
