//go:build faults

package drill

import (
	"errors"
	"slices"
	"testing"

	"meridian/cmd/meridian/tests/harness"
)

// During a partition, both regions create applications (a user with a key) and revoke their access. A key rotation must
// fail without putting its new version to use. After the partition, the regions must catch up on their own: both
// enforce all revocations, decrypt all ciphertexts, and finish the rotation.
func TestPartition(t *testing.T) {
	d := startPaired(t)
	inWest := d.addTargetsFor(d.west)
	inEast := d.addTargetsFor(d.east)
	rotated := d.applications[0]
	old := d.encrypt(rotated, d.west).version

	heal := d.partition()
	d.addApplication(d.west, "apart")
	d.addApplication(d.east, "apart")
	d.revoke(d.west, inWest...)
	d.revoke(d.east, inEast...)
	if _, err := d.west.Run(d.west.Region.Nodes[0], "key", "rotate", rotated.keyID); err == nil {
		t.Error("a rotation that cannot reach the partner succeeds")
	}
	if version := d.encrypt(rotated, d.west).version; version != old {
		t.Errorf("west encrypts under the version %s, which east lacks", version)
	}

	heal()
	d.wantReady()
	harness.Retry(t, "waiting for the rotation", func() error {
		if d.encrypt(rotated, d.west).version == old || d.encrypt(rotated, d.east).version == old {
			return errors.New("a region still encrypts under the old version")
		}
		return nil
	})
	d.finish(nil)
}

// During a partition, east declares west lost and takes over, while west keeps serving and making changes. In the
// subtest "both", west takes over too. Merging the regions afterwards must keep the revocations, keys and key versions
// of both.
func TestPartitionWithTakeover(t *testing.T) {
	t.Run("east", func(t *testing.T) { testPartitionWithTakeover(t, false) })
	t.Run("both", func(t *testing.T) { testPartitionWithTakeover(t, true) })
}

func testPartitionWithTakeover(t *testing.T, westTakesOver bool) {
	d := startPaired(t)
	west := d.west
	east := d.east
	inEast := slices.Concat(d.addTargets(west, revocations...), d.addTargets(east, revocations...))
	inWest := d.addTargetsFor(west)
	if westTakesOver {
		inWest = append(inWest, d.addTargets(east, deleteKey, deleteUser, deleteAccessKey, detachPolicy)...)
	}
	rotated := slices.Clone(d.applications[:2])

	heal := d.partition()
	d.takeOver(east)
	d.addApplication(east, "apart")
	d.revoke(east, inEast...)
	for _, a := range rotated {
		d.rotate(a, east)
	}
	if westTakesOver {
		d.takeOver(west)
		for _, a := range rotated {
			d.rotate(a, west)
		}
	}
	onlyInWest := d.addApplication(west, "apart")
	d.revoke(west, inWest...)
	d.load.waitForProgress(west)

	// Region west created this user during the partition. When that region rejoins the pair, the user must be kept, but
	// disabled.
	d.revoked[onlyInWest] = disableUser
	d.load.expect(mustDeny, onlyInWest, east)
	d.expectAll(mayServeOrDeny, west)
	heal()
	if !westTakesOver {
		d.waitUntilLost(west)
	}
	d.rejoin(east)

	d.load.expect(mayServeOrDeny, onlyInWest, west, east)
	east.run("user", "enable", onlyInWest.name)
	delete(d.revoked, onlyInWest)
	d.finish(east)
}
