package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/node/settings"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// This example starts a region of one node, creates a key whose material is to be imported later, and reads the key
// back.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "cluster")
	panicOn(err)
	defer os.RemoveAll(dir)
	panicOn(seal.GenerateFile(filepath.Join(dir, "root.key")))
	rootKey, err := seal.OpenFile(filepath.Join(dir, "root.key"))
	panicOn(err)
	defer rootKey.Close()

	network := loopbackTransport(dir, "east", "n1")
	node, err := node.Open(ctx, node.Config{
		NodeID:    "n1",
		Region:    "east",
		Account:   "100000000000001",
		DataDir:   filepath.Join(dir, "data"),
		Voters:    []settings.Voter{{ID: "n1", Address: network.Advertise}},
		Transport: network,
		Seal:      rootKey,
		Disk:      node.Disk{MinFree: 1 << 20, Reserve: -1},
		Metrics:   prometheus.NewRegistry(), // Raft's metrics are per process, so this replaces those of earlier nodes.
		Logger:    slog.New(slog.DiscardHandler),
	})
	panicOn(err)
	defer func() { panicOn(node.Shutdown(ctx)) }()
	for node.Ready(ctx) != nil {
		panicOn(wait.Sleep(ctx, 10*time.Millisecond, nil))
	}

	id := crypto.NewKeyID()
	create := &storepb.CreateKey{KeyId: id[:], Spec: "Aliyun_AES_256", Origin: "EXTERNAL", Creator: "100000000000001"}
	result, err := node.Propose(ctx, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: create}})
	panicOn(err)
	panicOn(node.Read(ctx, func(v *store.View) error {
		key, err := v.Key(id)
		if err == nil {
			fmt.Println(result.Code, key.State)
		}
		return err
	}))
	// Output: OK PendingImport
}

// loopbackTransport listens on a free port, with a certificate from a new CA.
func loopbackTransport(dir, region, node string) transport.Config {
	ca, err := transport.NewCA(region)
	panicOn(err)
	certificate, key, err := ca.Issue(node, []string{"127.0.0.1"})
	panicOn(err)
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		panicOn(os.WriteFile(path, data, 0o600))
		return path
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	panicOn(err)
	return transport.Config{
		Address:   listener.Addr().String(),
		Advertise: listener.Addr().String(),
		Listen:    func(_, _ string) (net.Listener, error) { return listener, nil },
		CertFile:  write("node.crt", certificate),
		KeyFile:   write("node.key", key),
		CAFile:    write("ca.crt", ca.CertPEM()),
	}
}

func panicOn(err error) {
	if err != nil {
		panic(err)
	}
}
