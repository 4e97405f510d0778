//go:build faults

package keyring

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// A node's key file is decrypted by an external command (its provider). The test breaks that command during a keyring
// rotation, in two ways: on the leader it hangs, and on a follower it returns garbage. The affected node must keep its
// old key and go on serving. After a restart, the node must stay sealed until the command is repaired. The node must
// report the cause both before and after the restart.
func TestFailingProvider(t *testing.T) {
	r := startRegion(t)
	for _, fault := range []struct {
		role, message string
		begin         func(*harness.Provider)
	}{
		{leader, "the command provider cannot decrypt it", func(p *harness.Provider) { p.HoldWhile(p.NodeKey) }},
		{follower, "bytes that are not the key", (*harness.Provider).ReturnGarbage},
	} {
		n, _ := r.pick(fault.role)
		p := r.Providers[n]
		oldFile, err := os.ReadFile(p.NodeKey)
		must.OK(t, err)
		// In a keyring rotation, the node writes a new key file and reads it back. Break the command that decrypts the
		// file at that moment. The node must keep its old key.
		r.holdNextKey(n)
		before := r.startRotation()
		p.WaitHeld()
		fault.begin(p)
		k := r.waitForKeyring("the node reports its provider", func(k protocol.Keyring) bool {
			status := nodeReport(k, n).Status
			return status != nil && strings.Contains(status.NodeKeyError, fault.message)
		})
		r.load.waitForProgress(t)
		file, err := os.ReadFile(p.NodeKey)
		must.OK(t, err)
		if !bytes.Equal(file, oldFile) || nodeKeyID(k, n) != nodeKeyID(before, n) {
			t.Errorf("%s has replaced its old key, although its provider cannot decrypt the new one", n.ID)
		}

		// Restart the node while its provider (the command that decrypts its key file) is still broken. It must stay
		// sealed.
		r.kill(n)
		r.Start(n)
		other := r.at(harness.Others(r.Region, n)[0])
		waitForKeyring(t, other, "the node says why it is sealed", func(k protocol.Keyring) bool {
			return strings.Contains(nodeReport(k, n).SealError, fault.message)
		})
		r.load.waitForProgress(t)
		// Once the decrypting command works again, the node unseals and the keyring rotation finishes.
		p.Repair()
		r.WaitReady(n)
		r.load.include(n)
		r.waitForRotation(before)
	}
	r.finish()
}

// replaceRecoveryKey adds a new recovery key under the given name, and removes the region's original recovery key. It
// returns the path of the old key's file.
func (r *region) replaceRecoveryKey(name string) (old string) {
	r.T.Helper()
	old = r.recoveryKey
	r.recoveryKey = generateKey(r.T)
	on := r.RunningMembers()[0]
	r.MustRun(on, "seal", "add", name, r.recoveryKey, "--holder", old)
	r.MustRun(on, removeHolderArgs("recovery", r.recoveryKey)...)
	return old
}

// While a node is down, the keyring is rotated, and gets a new KEK. The rotation must not finish without that node, and
// must report that it is waiting for it. The node misses several versions (generations) of the keyring. When it
// returns, the key that it had before must still decrypt the newest version.
func TestNodeAwayForGenerations(t *testing.T) {
	r := startRegion(t)
	away, others := r.pick(follower)
	before := r.keyring()
	r.kill(away)
	// "seal rotate" refuses to start while a node is down, but removing a recovery key starts a rotation anyway.
	if _, err := r.Run(others[0], "seal", "rotate", "--no-wait"); err == nil || !strings.Contains(err.Error(), away.ID) {
		t.Errorf("starting a rotation without %s returns %v; want an error that names that node", away.ID, err)
	}
	r.replaceRecoveryKey("next")
	k := r.waitForKeyring("the rotation waits only for the absent node", func(k protocol.Keyring) bool {
		return isWaitingFor(k, protocol.StepReplaceNodeKeys, away) && len(k.Rotation.WaitingFor) == 1
	})
	if k.Generation < before.Generation+4 {
		t.Errorf("the keyring is at generation %d; want at least %d", k.Generation, before.Generation+4)
	}
	if k.CurrentKEK == before.CurrentKEK {
		t.Errorf("the current KEK is still %d; want a new one", k.CurrentKEK)
	}
	if k.OldestKEK != before.OldestKEK {
		t.Errorf("the oldest KEK is %d; want %d until the node returns", k.OldestKEK, before.OldestKEK)
	}
	r.load.waitForProgress(t)
	r.restartKilled(away)
	r.waitForRotation(before)
	r.finish()
}

// Several features keep a secret wrapped under the keyring, or derive a key from it: key import, the audit log,
// replication, certificates and join tokens. The test starts to use each feature, rotates the keyring, and restarts all
// nodes. Each feature must then still work.
func TestFeaturesAcrossRotation(t *testing.T) {
	r := startRegion(t)
	continueFeatures := r.beginFeatures()
	r.rotate()
	r.finish()
	continueFeatures(t)
}

// beginFeatures does the first half of each feature's check, such as fetching an import token. The returned function
// runs the second halves as subtests, such as importing with that token.
func (r *region) beginFeatures() (continueAll func(*testing.T)) {
	features := []struct {
		name  string
		begin func(*region) (continued func(*testing.T))
	}{
		{"reimport", beginReimport},
		{"import-token", beginImport},
		{"audit-log", beginAuditLog},
		{"linked-region", beginReplication},
		{"certificates", beginRenewal},
		{"join-token", beginJoin},
	}
	var continuations []func(*testing.T)
	for _, f := range features {
		continuations = append(continuations, f.begin(r))
	}
	return func(t *testing.T) {
		for i, f := range features {
			t.Run(f.name, func(t *testing.T) {
				r.on(t)
				continuations[i](t)
			})
		}
	}
}

func beginReimport(r *region) func(*testing.T) {
	c := r.at(r.Region.Nodes[0])
	material := randomMaterial()
	token, err := prepareImport(r.T.Context(), c)
	must.OK(r.T, err)
	must.OK(r.T, token.Import(r.T.Context(), c, material))
	made, err := harness.Encrypt(r.T.Context(), c, token.KeyID)
	must.OK(r.T, err)
	harness.Must[struct{}](r.T, c, protocol.ActionDeleteKeyMaterial, params{"KeyId": token.KeyID})
	return func(t *testing.T) {
		reimport := func(material []byte) error {
			token, err := harness.GetImportToken(t.Context(), c, token.KeyID)
			must.OK(t, err)
			return token.Import(t.Context(), c, material)
		}
		if err := reimport(randomMaterial()); err == nil {
			t.Fatal("the key accepts different material")
		}
		must.OK(t, reimport(material))
		must.OK(t, made.Decrypt(t.Context(), c))
	}
}

func beginImport(r *region) func(*testing.T) {
	c := r.at(r.Region.Nodes[0])
	token, err := prepareImport(r.T.Context(), c)
	must.OK(r.T, err)
	return func(t *testing.T) { must.OK(t, token.Import(t.Context(), c, randomMaterial())) }
}

func beginAuditLog(r *region) func(*testing.T) {
	n := r.Region.Nodes[0]
	c := r.at(n)
	request := params{"KeyId": harness.CreateKey(r.T, c), "Plaintext": "AAAA", "EncryptionContext": `{"customer":"42"}`}
	harness.Must[struct{}](r.T, c, protocol.ActionEncrypt, request)
	verify := []string{"audit", "verify"}
	addCheckpoint := func() {
		path := filepath.Join(r.T.TempDir(), "checkpoint.txt")
		must.OK(r.T, os.WriteFile(path, []byte(r.MustRun(n, "audit", "checkpoint")+"\n"), 0o600))
		verify = append(verify, "--checkpoint", path)
	}
	addCheckpoint()
	return func(t *testing.T) {
		harness.Must[struct{}](t, c, protocol.ActionEncrypt, request)
		found := r.MustRun(n, "audit", "search", "--context", "customer=42", "--action", "Encrypt", "--output", "jsonl")
		if got := strings.Count(found, `"action":"Encrypt"`); got != 2 {
			t.Errorf("the search finds %d calls, want the one before the rotation and the one after it:\n%s", got, found)
		}
		addCheckpoint()
		for _, member := range r.Region.Nodes {
			verify = append(verify, filepath.Join(member.DataDir, "audit"))
		}
		r.MustRun(n, verify...)
	}
}

// beginReplication replicates a key to a second region, and rotates the second region's keyring. The returned function
// restarts the second region. That region must then decrypt a ciphertext from before the restart, and one of a new key
// version.
func beginReplication(r *region) func(*testing.T) {
	peer := r.Layout.Regions[1]
	r.Start(peer.Nodes...)
	r.WaitReady(peer.Nodes...)
	r.Link(r.DirectRoute(r.Region), r.DirectRoute(peer))
	here := r.at(r.Region.Nodes[0])
	there := r.at(peer.Nodes[0])
	id := harness.CreateKey(r.T, here)
	harness.MustMeridian[struct{}](r.T, here, protocol.ActionReplicateKey, params{"KeyId": id, "Region": peer.ID})
	first, err := harness.Encrypt(r.T.Context(), here, id)
	must.OK(r.T, err)
	harness.MustMeridian[struct{}](r.T, there, protocol.ActionRotateKeyring, nil)
	return func(t *testing.T) {
		waitForKeyring(t, there, "the other region has rotated", func(k protocol.Keyring) bool {
			return !k.Rotated.IsZero()
		})
		r.Kill(peer.Nodes...)
		r.Start(peer.Nodes...)
		r.WaitReady(peer.Nodes...)
		must.OK(t, first.Decrypt(t.Context(), there))
		harness.Retry(t, "creating a version in both regions", func() error {
			_, err := here.Call(t.Context(), protocol.ActionCreateKeyVersion, params{"KeyId": id}, nil)
			return err
		})
		second, err := harness.Encrypt(t.Context(), here, id)
		must.OK(t, err)
		must.OK(t, second.Decrypt(t.Context(), there))
	}
}

func beginRenewal(r *region) func(*testing.T) {
	return func(t *testing.T) {
		n := r.Region.Nodes[0]
		listen := loadConfig(t, n).Listen
		old := map[string][]byte{}
		for _, path := range []string{listen.API.TLS.Cert, listen.Cluster.TLS.Cert} {
			text, err := os.ReadFile(path)
			must.OK(t, err)
			old[path] = text
		}
		r.MustRun(n, "cluster", "renew")
		for path, text := range old {
			if renewed, err := os.ReadFile(path); err != nil || bytes.Equal(renewed, text) {
				t.Errorf("%s was not renewed: %v", path, err)
			}
		}
	}
}

func beginJoin(r *region) func(*testing.T) {
	token := r.Token()
	made := r.encryptWithNewKey()
	return func(t *testing.T) { must.OK(t, made.Decrypt(t.Context(), r.at(r.Join(token)))) }
}
