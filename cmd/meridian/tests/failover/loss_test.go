//go:build faults

package failover

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storepb"
)

// A key's primary region is lost in the middle of a rotation, and the replica's region is promoted to primary. The lost
// region is restored from an old backup, gets its keys and versions back, and becomes the primary region again.
func TestLossPromotionAndReturn(t *testing.T) {
	withEachSize(t, func(t *testing.T, nodes int) {
		backups := t.TempDir()
		p := startPair(t, nodes, "backups.to="+backups, "backups.every=0s")
		a := p.a.clients[0]
		b := p.b.clients[0]
		rotated := p.addReplicatedKey()
		disabledBeforeLoss := p.addReplicatedKey()
		disabledAfterLoss := p.addReplicatedKey()
		replicatedAfterBackup := p.addKey()
		backup := filepath.Join(t.TempDir(), "old.backup")
		p.run("backup", "save", backup, "--regions", p.RegionsFile(), "--region", p.a.ID)

		// Make changes that the backup lacks, and lose region a during a rotation.
		createdAfterBackup := p.addReplicatedKey()
		harness.Retry(p.T, "adding a replica", func() error { return p.replicate(a, replicatedAfterBackup, p.b) })
		harness.Retry(p.T, "rotating", func() error { return p.rotate(a, rotated) })
		harness.Retry(p.T, "disabling", func() error { return p.disable(a, disabledBeforeLoss) })
		list := filepath.Join(backups, p.a.ID+".destroyed")
		p.waitForRevocation(list, disabledBeforeLoss)
		p.load.waitForProgress()
		p.loseAfterSwitch(rotated)

		// Make region b the primary region of every key, and then make further changes there. The promotion works only if
		// the request names the lost region.
		if err := p.promote(p.b, rotated, ""); harness.ErrorResponse(err).Code != protocol.CodeRejectedReplication {
			t.Errorf("a promotion that does not name the lost region returns %v; want code RejectedReplication", err)
		}
		keys := []*key{rotated, disabledBeforeLoss, disabledAfterLoss, replicatedAfterBackup, createdAfterBackup}
		for _, k := range keys {
			harness.Retry(p.T, "promoting", func() error { return p.promote(p.b, k, p.a.ID) })
		}
		harness.Retry(p.T, "rotating in the promoted region", func() error { return p.rotate(b, rotated) })
		harness.Retry(p.T, "disabling in the promoted region", func() error { return p.disable(b, disabledAfterLoss) })

		// Restore region a from its backup, and from the list of revocations made since. That list must keep the disabled
		// key disabled. The region must refuse to rotate the keys that have changed since the backup.
		p.restore(p.a, backup, list)
		p.wantChangeInForce(p.a, disabledBeforeLoss)
		for _, k := range []*key{rotated, replicatedAfterBackup} {
			if err := p.rotate(a, k); harness.ErrorResponse(err).Code != protocol.CodeRejectedReplication {
				t.Errorf("a rotation of key %s in the restored region returns %v; want code RejectedReplication",
					k.id, err)
			}
			// The helper versionInUse encrypts in the restored region. At the end of the test, that ciphertext must decrypt
			// in region b too.
			p.versionInUse(p.a, k)
		}
		// Link the regions again. Region a now holds the replicas, so it catches up from region b.
		p.link()
		for _, k := range keys {
			if k != createdAfterBackup {
				harness.Retry(p.T, "following the promoted region", func() error { return p.follow(p.a, k, p.b) })
			}
			harness.Retry(p.T, "adding the restored region", func() error { return p.replicate(b, k, p.a) })
		}
		p.a.behind.Store(false)
		p.wantChangeInForce(p.a, disabledAfterLoss)
		p.load.waitForProgress()

		// Make region a the primary region again.
		for _, k := range keys {
			harness.Retry(p.T, "following the restored region", func() error { return p.follow(p.b, k, p.a) })
			harness.Retry(p.T, "promoting the restored region", func() error { return p.promote(p.a, k, "") })
		}
		harness.Retry(p.T, "rotating in the restored region", func() error { return p.rotate(a, rotated) })
		p.waitForVersion(p.b, rotated, p.versionInUse(p.a, rotated))
		p.finish(p.a)
	})
}

// The replica's region is lost and restored from an old backup. Once it is linked again, it automatically catches up on
// keys, key versions, and changes of key state.
func TestRestoreOfTheReplica(t *testing.T) {
	withEachSize(t, func(t *testing.T, nodes int) {
		backups := t.TempDir()
		p := startPair(t, nodes, "backups.to="+backups, "backups.every=0s")
		a := p.a.clients[0]
		rotated := p.addReplicatedKey()
		disabledBeforeLoss := p.addReplicatedKey()
		disabledAfterLoss := p.addReplicatedKey()
		backup := filepath.Join(t.TempDir(), "old.backup")
		p.run("backup", "save", backup, "--regions", p.RegionsFile(), "--region", p.b.ID)

		// Make changes that the backup of region b lacks.
		createdAfterBackup := p.addReplicatedKey()
		harness.Retry(p.T, "rotating", func() error { return p.rotate(a, rotated) })
		harness.Retry(p.T, "disabling", func() error { return p.disable(a, disabledBeforeLoss) })
		list := filepath.Join(backups, p.b.ID+".destroyed")
		p.waitForRevocation(list, disabledBeforeLoss)
		lostVersion := p.versionInUse(p.a, rotated)
		p.load.waitForProgress()

		// Lose region b, and restore it. Until it is linked to region a again, it has only the data from its backup and
		// from the list of revocations made since that backup.
		p.b.behind.Store(true)
		p.Kill(p.b.Nodes...)
		if err := p.disable(a, disabledAfterLoss); err == nil {
			t.Fatal("a global disable succeeded although one region is lost")
		}
		p.restore(p.b, backup, list)
		p.wantChangeInForce(p.b, disabledBeforeLoss)
		// The restored region b rejects replication requests from region a until the two are linked again, so a rotation
		// cannot finish.
		p.wantPendingRotation(rotated)
		if version := p.versionInUse(p.b, rotated); version != rotated.first.Version {
			t.Errorf("before it is linked, the restored region encrypts under %s, which its backup lacks", version)
		}

		// Once it is linked again, region b receives the key, the versions and the DisableKey that it has missed.
		p.link()
		if !clitest.Eventually(func() bool { return p.versionInUse(p.a, rotated) != lostVersion }) {
			t.Fatal("the rotation does not finish after the regions are linked again")
		}
		for _, k := range []*key{rotated, createdAfterBackup} {
			p.waitForVersion(p.b, k, p.versionInUse(p.a, k))
		}
		p.waitForChange(p.b, disabledAfterLoss)
		p.b.behind.Store(false)
		p.enableAfterRevocation(disabledBeforeLoss)
		p.finish(p.a)
	})
}

// enableAfterRevocation enables a key that was disabled in region b when that region was restored from a backup. The
// restore disabled it because it was on the list of revocations made since the backup. Such a key can be enabled only
// by an EnableKey sent to region b itself. An EnableKey for all regions, sent to region a, must leave it disabled.
func (p *pair) enableAfterRevocation(k *key) {
	p.T.Helper()
	k.disabledIn.Delete(p.a)
	harness.Retry(p.T, "enabling everywhere", func() error {
		var response harness.OrderResponse
		_, err := p.a.clients[0].Call(p.T.Context(), "EnableKey", params{"KeyId": k.id, "Scope": "all"}, &response)
		if err == nil && response.Result(p.b.Region) != protocol.OrderRefused {
			return fmt.Errorf("the results are %+v", response)
		}
		return err
	})
	p.wantChangeInForce(p.b, k) // the key must still be disabled in region b
	k.disabledIn.Delete(p.b)
	harness.Retry(p.T, "enabling in the restored region", func() error {
		_, err := p.b.clients[0].Call(p.T.Context(), "EnableKey", params{"KeyId": k.id}, nil)
		return err
	})
	k.lastChange = globalEnable
}

// loseAfterSwitch kills all nodes of region a in the middle of a key's rotation. By then, region a encrypts under the
// new version. Region b has received that version as "pending", and does not encrypt under it yet. A network filter
// keeps region b in that state, by dropping every request that carries no pending version. Region b must still decrypt
// the last ciphertext from region a.
func (p *pair) loseAfterSwitch(k *key) {
	p.T.Helper()
	old := p.versionInUse(p.a, k)
	p.waitForVersion(p.b, k, old)
	p.setFilter(func(_ context.Context, m harness.Message) bool {
		request := new(storepb.SyncRequest)
		if m.IsResponse {
			return true
		}
		if err := proto.Unmarshal(m.Body, request); err != nil {
			p.T.Errorf("a request between the regions: %v", err)
		}
		return slices.ContainsFunc(request.Keys, func(s *storepb.KeyShare) bool { return len(s.PendingVersion) > 0 })
	})
	harness.Retry(p.T, "rotating", func() error { return p.rotate(p.a.clients[0], k) })
	var last ciphertext
	harness.Retry(p.T, "encrypting under the new version", func() (err error) {
		last, err = p.load.encrypt(p.T.Context(), p.a, p.a.clients[0], k)
		return err
	})
	p.a.behind.Store(true)
	p.Kill(p.a.Nodes...)
	// Region a must have switched to the new version, and region b must not have. Region b need not still use the
	// original version: if the rotation was retried, it may use the version from the first attempt.
	if last.Version == old || p.versionInUse(p.b, k) == last.Version {
		p.T.Fatal("the region was not lost between its switch and that of the replica")
	}
	harness.Retry(p.T, "decrypting with the pending version", func() error {
		return last.Decrypt(p.T.Context(), p.b.clients[0])
	})
	p.filter.Store(nil)
}

// promote makes the given region the primary region of a key. The last argument names the former primary region if it
// has been lost, and is empty otherwise.
func (p *pair) promote(s *site, k *key, lost string) error {
	request := params{"KeyId": k.id, "Region": s.ID}
	if lost != "" {
		request["Lost"] = lost
	}
	_, err := s.clients[0].CallMeridian(p.T.Context(), protocol.ActionUpdatePrimaryRegion, request, nil)
	return err
}

// follow calls UpdatePrimaryRegion in region s, to tell it which region is now the key's primary region.
func (p *pair) follow(s *site, k *key, primary *site) error {
	request := params{"KeyId": k.id, "Region": primary.ID}
	_, err := s.clients[0].CallMeridian(p.T.Context(), protocol.ActionUpdatePrimaryRegion, request, nil)
	return err
}

// waitForRevocation waits until the revocation list says that a key is disabled.
func (p *pair) waitForRevocation(list string, k *key) {
	p.T.Helper()
	entry := fmt.Sprintf(`{"key":%q,"state":"Disabled"`, k.id)
	harness.Retry(p.T, "waiting for the revocation list", func() error {
		text, err := os.ReadFile(list)
		if err == nil && !bytes.Contains(text, []byte(entry)) {
			return fmt.Errorf("it lacks %s:\n%s", entry, text)
		}
		return err
	})
}

// restore replaces the lost region s with a single node that is restored from a backup and a revocation list. The new
// node listens at the addresses of the region's former first node.
func (p *pair) restore(s *site, backup, list string) {
	p.T.Helper()
	n := s.Nodes[0]
	dir := p.T.TempDir()
	p.run("backup", "restore", backup, "--destroyed", list, "--root-key", filepath.Join(s.Dir, "root.key"),
		"--dir", dir, "--name", "restored", "--address", "127.0.0.1", "--no-start",
		"--set", "listen.api.address="+n.API,
		"--set", "listen.http.address="+n.HTTP,
		"--set", "listen.ops.address="+n.Ops,
		"--set", "listen.cluster.address="+n.Cluster,
		"--set", "listen.cluster.advertise="+n.Cluster)
	n.ConfigFile = filepath.Join(dir, "restored.yaml")
	s.CAFile = filepath.Join(dir, "ca.crt")
	s.Nodes = s.Nodes[:1]
	p.Start(n)
	p.WaitReady(n)
}

// run runs a subcommand, which must succeed.
func (p *pair) run(args ...string) {
	p.T.Helper()
	if out, err := exec.Command(harness.Binary, args...).CombinedOutput(); err != nil {
		p.T.Fatalf("meridian %q: %v: %s", args, err, out)
	}
}
