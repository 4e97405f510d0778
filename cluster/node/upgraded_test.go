package node_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// messageLog is a slog.Handler that keeps each record's message and attributes as one line.
type messageLog struct {
	slog.Handler
	mu   sync.Mutex
	text strings.Builder
}

func newMessageLog() *messageLog {
	l := new(messageLog)
	l.Handler = slog.NewTextHandler(l, nil)
	return l
}

func (l *messageLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *messageLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// startFirstRelease starts this build on the data of a one-node region that the first release left at level 1. free
// holds the disk's free space, which is low below 50 MiB.
func startFirstRelease(t *testing.T, free *atomic.Uint64, log slog.Handler) *clustertest.Cluster {
	t.Helper()
	// The simulated clock starts in 2000. Shift the node's clock to 2027, which is after the fixture was written.
	sinceFixture := time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
	dir := t.TempDir()
	clustertest.Decompress(t, filepath.Join("..", "..", "testdata", "v0.1.0", "regions", "cn-local-1"), dir)
	root, err := seal.OpenFile(filepath.Join(dir, "root.key"))
	must.OK(t, err)
	t.Cleanup(func() { root.Close() })
	options := clustertest.Options{Nodes: 1, Region: "cn-local-1", Prefix: "cn-local-1-n", Log: log}
	options.Configure = func(_ int, c *node.Config) {
		c.Account = "100000000000001"
		c.Seal = root
		c.Now = func() time.Time { return time.Now().Add(sinceFixture) }
		c.Disk.MinFree = 50 << 20
		c.Disk.Free = func(string) (uint64, error) { return free.Load(), nil }
	}
	r := clustertest.Prepare(t, options)
	must.OK(t, os.CopyFS(r.Dir(0), os.DirFS(filepath.Join(dir, "data", "cn-local-1-n1"))))
	must.OK(t, r.Start(0))
	return r
}

// An old region rises to the floor without any write, even on a low disk. A restart does not raise it again.
func TestOldRegionRisesToTheFloor(t *testing.T) {
	for name, space := range map[string]uint64{"with space": 1 << 30, "on a low disk": 40 << 20} {
		runSimulated(t, name, func(t *testing.T) {
			var free atomic.Uint64
			free.Store(space)
			log := newMessageLog()
			r := startFirstRelease(t, &free, log)
			time.Sleep(2 * time.Second)
			if got := r.Node(0).Status().FeatureLevel; got != store.FloorLevel {
				t.Fatalf("after two seconds the level is %d; want %d", got, store.FloorLevel)
			}
			must.OK(t, r.Stop(0))
			must.OK(t, r.Start(0))
			time.Sleep(3 * time.Second)
			if got := strings.Count(log.String(), "raised the region's feature level"); got != 1 {
				t.Errorf("the raise was logged %d times; want once:\n%s", got, log)
			}
			if strings.Contains(log.String(), "failed to") {
				t.Errorf("the node logged a failure:\n%s", log)
			}
		})
	}
}

// The first write does not wait for the node's periodic attempt at the raise.
func TestWriteRaisesAnOldRegionToTheFloor(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(1 << 30)
		n := startFirstRelease(t, &free, nil).Node(0)
		if got := n.Status().FeatureLevel; got != store.FirstFeatureLevel {
			t.Fatalf("before the write the level is %d; the test needs level 1", got)
		}
		user := &storepb.SetUser{Name: "ann", User: &storepb.User{Id: "1", Name: "ann"}, Limit: 1}
		command := &storepb.Command{Body: &storepb.Command_SetUser{SetUser: user}}
		must.OK(t, clustertest.ResultError(n.Propose(t.Context(), command)))
		if got := n.Status().FeatureLevel; got != store.FloorLevel {
			t.Errorf("after the write the level is %d; want %d", got, store.FloorLevel)
		}
	})
}

// A disk without any space prevents the raise. The node still decrypts, and raises the level once there is space.
func TestOldRegionOnAFullDiskIsReady(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		n := startFirstRelease(t, &free, nil).Node(0)
		time.Sleep(3 * time.Second)
		if _, err := clustertest.CreateKey(t.Context(), n, "cn-local-1"); !errors.Is(err, node.ErrDiskFull) {
			t.Errorf("a write returned %v; want ErrDiskFull", err)
		}
		if got := n.Status().FeatureLevel; got != store.FirstFeatureLevel {
			t.Errorf("the level is %d; want 1", got)
		}
		must.OK(t, n.Ready(t.Context()))
		free.Store(1 << 30)
		waitFor(t, func() bool { return n.Status().FeatureLevel == store.FloorLevel })
	})
}

func TestNodeNamesTheUpgradeStepForAnOlderMember(t *testing.T) {
	runSimulated(t, "that reports an old version", func(t *testing.T) {
		log := newMessageLog()
		clustertest.New(t, clustertest.Options{Log: log, Configure: func(i int, c *node.Config) {
			c.Build = []string{"0.11.0", "0.11.0", "0.10.0"}[i]
		}})
		time.Sleep(time.Minute + time.Second)
		for _, want := range []string{protocol.UpgradeStep, "peer=n3 version=0.10.0"} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks %q:\n%s", want, log)
			}
		}
	})
	runSimulated(t, "that lacks the handshake", func(t *testing.T) {
		var isOld atomic.Bool
		log := newMessageLog()
		r := clustertest.New(t, clustertest.Options{Log: log, Configure: func(_ int, c *node.Config) {
			c.Transport.Admit = func(_, method string) error {
				if isOld.Load() && strings.HasSuffix(method, "/Enter") {
					return status.Error(codes.Unimplemented, "unknown method Enter")
				}
				return nil
			}
		}})
		r.Kill(0)
		isOld.Store(true)
		if _, err := node.Open(within(t, 3*time.Second), r.Config(0)); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Open returned %v; want it to wait for admission", err)
		}
		want := "n2 runs a version that is too old to admit this node: " + protocol.UpgradeStep
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	})
}
