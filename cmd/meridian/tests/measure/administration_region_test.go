//go:build measure

package measure

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// This file fills and swells the region of BenchmarkAdministration.

const (
	loadedUser    = "application"
	oneKeyPolicy  = "one-key"
	allKeysPolicy = "all-keys"
	bulkCallers   = 256
)

// These settings postpone backups and snapshots, whose CPU would be added to that of a measured task.
var (
	noBackups        = []string{"backups.max_delay=24h", "backups.every=8760h"}
	noBackgroundWork = append([]string{"raft.snapshot_interval=1h"}, noBackups...)
)

// snapshotAfter returns the settings for a snapshot as soon as the log has that many new entries.
func snapshotAfter(entries uint64) []string {
	return []string{"raft.snapshot_interval=1s", fmt.Sprint("raft.snapshot_threshold=", entries)}
}

// loadedRegion is a region of one node whose keys were created through the API.
type loadedRegion struct {
	*tenants
	node       *devregion.Node
	root       *client.Client
	ids        []string // the key of each tenant
	ciphertext string
	lastIndex  uint64 // of the last write before the node was stopped
	began      time.Time
}

// newLoadedRegion returns a stopped region with one tenant, a user, and two policies that are not attached. It has the
// settings that docs/operations/sizing.md gives for a bulk load.
func newLoadedRegion(b *testing.B) *loadedRegion {
	defaults := []string{"shutdown.grace=10s", "raft.heartbeat_timeout=500ms"} // A development region has shorter ones.
	regions := harness.PrepareRegions(b, 1, 1, slices.Concat(defaults, tenantSettings, []string{"backups.max_delay=20m"})...)
	home := regions.Layout.Regions[0]
	regions.Launcher.Args = append(regions.Launcher.Args, "--set", "backups.to="+filepath.Join(home.Dir, "backups"))
	r := &loadedRegion{tenants: &tenants{Regions: regions, b: b, home: home}, node: home.Nodes[0], began: time.Now()}
	var err error
	r.root, err = client.New(client.Config{
		Endpoints:   []string{r.node.HTTPEndpoint()},
		AccessKeyID: rootKey.ID,
		Secret:      rootKey.Secret,
		Timeout:     5 * time.Minute,
	})
	r.must(err)
	b.Cleanup(r.root.Close)
	r.tenants.start(r.node)
	r.addTenants(1)
	plaintext := map[string]string{"KeyId": r.ids[0], "Plaintext": "aGVsbG8="}
	r.ciphertext = harness.Must[harness.CryptResponse](b, r.root, protocol.ActionEncrypt, plaintext).CiphertextBlob
	r.callRAM(protocol.ActionCreateUser, map[string]string{"UserName": loadedUser})
	arn := fmt.Sprintf("acs:kms:%s:%s:key/%s", home.ID, devregion.Account, r.ids[0])
	for name, resource := range map[string]string{oneKeyPolicy: arn, allKeysPolicy: "*"} {
		document := `{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:Decrypt","Resource":"` + resource + `"}]}`
		r.callRAM(protocol.ActionCreatePolicy, map[string]string{"PolicyName": name, "PolicyDocument": document})
	}
	r.Stop(r.node)
	return r
}

func (r *loadedRegion) must(err error) {
	r.b.Helper()
	if err != nil {
		r.b.Fatal(err)
	}
}

// fill adds tenants up to the given number. Snapshots run on their schedule. A load can end before a backup is due, so
// `backup save` runs during its last tenth. The node is then restarted, which may compact its state. It is stopped after
// its next snapshot, because a start reads the log since the last snapshot, and that of a load is unusually long.
func (r *loadedRegion) fill(keys int) {
	r.start()
	snapshots := r.countLogged("starting snapshot up to")
	first := len(r.ids)
	began := time.Now()
	save := r.operator("backup", "save", "-")
	for tenth := 1; tenth <= 10; tenth++ {
		if tenth == 10 {
			r.must(save.Start())
		}
		r.addTenants(first + (keys-first)*tenth/10)
		r.printf("load: %.0f keys a second, %v of CPU; state.db %.0f MB, raft.db %.0f MB; %d snapshots begun",
			float64(len(r.ids)-first)/time.Since(began).Seconds(), r.cpu(), r.megabytes("state.db"), r.megabytes("raft.db"),
			r.countLogged("starting snapshot up to")-snapshots)
	}
	r.must(save.Wait())
	r.stop("stop after the load")
	const threshold = 64
	r.start(append(snapshotAfter(threshold), noBackups...)...)
	r.awaitSnapshot(r.lastIndex - threshold)
	r.stop("stop")
}

// awaitSnapshot waits until a complete snapshot includes a Raft index.
func (r *loadedRegion) awaitSnapshot(index uint64) {
	for began := time.Now(); r.newestSnapshotIndex() < index; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 20*time.Minute {
			r.b.Fatalf("no snapshot includes index %d", index)
		}
	}
}

// addTenants adds keys with two tags and an alias, until there are the given number.
func (r *loadedRegion) addTenants(keys int) {
	first := len(r.ids)
	r.ids = append(r.ids, make([]string, keys-first)...)
	r.repeatConcurrently(bulkCallers, keys-first, func(i int) error {
		tenant := first + i
		id, err := r.createKey(r.root, tenant)
		if err != nil {
			return err
		}
		r.ids[tenant] = id
		alias := map[string]string{"KeyId": id, "AliasName": tenantAlias(tenant)}
		_, err = r.root.Call(r.b.Context(), protocol.ActionCreateAlias, alias, nil)
		return err
	})
}

// repeatConcurrently makes count calls with the given number of callers.
func (r *loadedRegion) repeatConcurrently(callers, count int, call func(i int) error) {
	var group errgroup.Group
	var next atomic.Int64
	for range callers {
		group.Go(func() error {
			for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
				if err := call(i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	r.must(group.Wait())
}

// describe changes a key's description, and returns the write's Raft index.
func (r *loadedRegion) describe(id string) (index uint64, _ error) {
	params := map[string]string{"KeyId": id, "Description": fmt.Sprint(rand.Uint32())}
	response, err := r.root.Call(r.b.Context(), protocol.ActionUpdateKeyDescription, params, nil)
	return response.Index, err
}

// write makes one small write, and returns its Raft index.
func (r *loadedRegion) write() uint64 {
	index, err := r.describe(r.ids[0])
	r.must(err)
	return index
}

// megabytes returns the size of a file in the data directory.
func (r *loadedRegion) megabytes(name string) float64 {
	info, err := os.Stat(filepath.Join(r.node.DataDir, name))
	r.must(err)
	return float64(info.Size()) / 1e6
}

func (r *loadedRegion) isOtherBuild() bool { return r.Launcher.Binary != harness.Binary }

// withOtherBuild calls f with the build of -other.binary and a copy of the stopped region. f must stop the node.
func (r *loadedRegion) withOtherBuild(f func()) {
	original := r.home.Dir + ".original"
	r.must(os.Rename(r.home.Dir, original))
	r.must(os.CopyFS(r.home.Dir, os.DirFS(original)))
	r.Launcher.Binary = *otherBinary
	f()
	r.Launcher.Binary = harness.Binary
	r.must(os.RemoveAll(r.home.Dir))
	r.must(os.Rename(original, r.home.Dir))
}

// measureSwollenSnapshot starts the node, swells its state file by writing during a slow backup, and compares the next
// snapshot with that backup. It then measures the start that compacts the file, and stops the node.
func (r *loadedRegion) measureSwollenSnapshot() {
	earlier := r.snapshotDirs()
	due := r.lastIndex + uint64(len(r.ids)/6+5000)
	r.start(append(snapshotAfter(due-r.newestSnapshotIndex()), noBackups...)...)
	save := r.operator("backup", "save", "-")
	backup, err := save.StdoutPipe()
	r.must(err)
	r.must(save.Start())
	backupBytes := r.swell(backup, due)
	snapshot := fmt.Sprintf("snapshot of a state.db of %.0f MB", r.megabytes("state.db"))
	if r.isOtherBuild() { // Waiting for the end of its backup and snapshot would take minutes.
		r.printf("%s: %.0f MB", snapshot, r.awaitSnapshotMegabytes(earlier))
		r.Kill(r.node)
		_, _ = io.Copy(io.Discard, backup) // The backup fails with the node.
		_ = save.Wait()
		return
	}
	rest, err := io.Copy(io.Discard, backup)
	r.must(errors.Join(err, save.Wait()))
	backupSize := float64(backupBytes+rest) / 1e6
	size := r.awaitSnapshotMegabytes(earlier)
	r.printf("%s: %.0f MB; backup: %.0f MB", snapshot, size, backupSize)
	if limit := 2*backupSize + 20; size > limit {
		r.taskFailed("the snapshot has %.0f MB; want at most %.0f MB", size, limit)
	}
	r.stop("stop with a swollen file")
	if !r.start(noBackgroundWork...) {
		r.taskFailed("the start has not compacted, so the state file was not swollen")
	}
	r.stop("stop")
}

// swell writes until the log reaches an index. Meanwhile it reads just enough of a backup to keep it from timing out,
// and returns how much. Few callers make many commits, which swell the file; once it has doubled, many callers finish.
func (r *loadedRegion) swell(backup io.Reader, index uint64) (read int64) {
	swollen := 2.1*r.megabytes("state.db") + 40
	for r.write() < index {
		n, err := io.CopyN(io.Discard, backup, int64(len(r.ids)))
		r.must(err)
		read += n
		callers := max(4, len(r.ids)/30_000) // In a larger tree, concurrent writes share fewer pages.
		if r.megabytes("state.db") > swollen {
			callers = bulkCallers
		}
		r.repeatConcurrently(callers, 1000, func(int) error {
			_, err := r.describe(r.ids[rand.IntN(len(r.ids))])
			return err
		})
	}
	return read
}

func (r *loadedRegion) snapshotDirs() []string {
	dirs, err := filepath.Glob(filepath.Join(r.node.DataDir, "snapshots", "*"))
	r.must(err)
	return dirs
}

// newestSnapshotIndex returns the Raft index of the newest complete snapshot, or 0.
func (r *loadedRegion) newestSnapshotIndex() (newest uint64) {
	for _, dir := range r.snapshotDirs() {
		if !strings.HasSuffix(dir, ".tmp") {
			var term, index uint64
			_, err := fmt.Sscanf(filepath.Base(dir), "%d-%d-", &term, &index)
			r.must(err)
			newest = max(newest, index)
		}
	}
	return newest
}

// awaitSnapshotMegabytes waits until a new snapshot has its header, and returns the size that the header states.
func (r *loadedRegion) awaitSnapshotMegabytes(earlier []string) float64 {
	for began := time.Now(); time.Since(began) < 20*time.Minute; time.Sleep(100 * time.Millisecond) {
		for _, dir := range r.snapshotDirs() {
			if slices.Contains(earlier, dir) {
				continue
			}
			size, err := readSnapshotSize(filepath.Join(dir, "state.bin"))
			if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) {
				r.must(err)
				return float64(size) / 1e6
			}
		}
	}
	r.b.Fatal("no snapshot was written")
	return 0
}

// readSnapshotSize returns the length of the database in a snapshot, which is all but a few hundred bytes of it.
func readSnapshotSize(path string) (uint64, error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	var header struct {
		Magic  [8]byte
		Length uint64
	}
	err = binary.Read(file, binary.BigEndian, &header)
	return header.Length, err
}
