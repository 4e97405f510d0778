package client_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"slices"
	"sync"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/client"
	"meridian/cluster/node/clustertest"
)

const (
	regionID        = "cn-test-1"
	accessKeyID     = "exampleAccessKeyID"
	accessKeySecret = "exampleAccessKeySecretOfTheClientTests"
)

// sharedTB is the testing.TB of the region that all tests and examples share. An example has no testing.T, so the
// region's cleanups run from TestMain. It implements only the methods that clustertest uses.
type sharedTB struct {
	testing.TB
	cleanups []func()
}

var shared sharedTB

func (tb *sharedTB) Helper()                           {}
func (tb *sharedTB) Cleanup(f func())                  { tb.cleanups = append(tb.cleanups, f) }
func (tb *sharedTB) Fatal(args ...any)                 { panic(fmt.Sprint(args...)) }
func (tb *sharedTB) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func (tb *sharedTB) TempDir() string {
	dir, err := os.MkdirTemp("", "meridian-client-test")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func TestMain(m *testing.M) {
	m.Run()
	for _, cleanup := range slices.Backward(shared.cleanups) {
		cleanup()
	}
}

// endpoint returns the URL of the real API server of a one-node region, which it starts on first use.
var endpoint = sync.OnceValue(func() string {
	region := clustertest.New(&shared, clustertest.Options{Nodes: 1, Region: regionID})
	root, err := access.NewRoot(clustertest.Account, access.RootKey{ID: accessKeyID, Secret: []byte(accessKeySecret)})
	if err != nil {
		shared.Fatal(err)
	}
	server, err := api.New(api.Config{
		Backend:    region.Node(0),
		RegionID:   regionID,
		Account:    clustertest.Account,
		NodeID:     "n1",
		Identities: root,
		FirstStart: true,
	})
	if err != nil {
		shared.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		shared.Fatal(err)
	}
	httpServer := server.HTTPServer()
	go httpServer.Serve(listener)
	shared.Cleanup(func() {
		_ = httpServer.Close()
		server.Close()
	})
	return "http://" + listener.Addr().String()
})

// connect returns a client that signs as the root user of the shared region.
func connect() *client.Client {
	c, err := client.New(client.Config{
		Endpoints:   []string{endpoint()},
		AccessKeyID: accessKeyID,
		Secret:      []byte(accessKeySecret),
	})
	if err != nil {
		log.Panic(err)
	}
	return c
}

// createKey creates a symmetric key and returns its id.
func createKey(c *client.Client) string {
	created, err := c.CreateKey(context.Background(), client.CreateKeyRequest{})
	if err != nil {
		log.Panic(err)
	}
	return created.KeyMetadata.KeyID
}
