//go:build faults

package keyring

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/backup"
	"meridian/cluster/keys"
	"meridian/cluster/membership/join"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// An attacker with a stolen node certificate poses as the leader, and commits a forged keyring. The forgery either has
// the attacker's own KEKs, or is the real keyring with the attacker's key added to the keys that can decrypt it. Every
// node must become sealed, stay sealed after a restart, and wrap nothing with that keyring. A restore brings the region
// back.
func TestStolenCertificateLeads(t *testing.T) {
	for _, kind := range []string{ownKeyring, ownHolder} {
		t.Run(kind, func(t *testing.T) {
			r := startRegion(t)
			r.rotate()
			r.load.waitForProgress(t)
			earlier := r.load.resultsSoFar()
			saved := r.saveBackup()
			f := r.newForger(saved)
			// Kill the leader, and use its certificate to send the forged keyring to the other two nodes.
			stolen, others := r.pick(leader)
			r.kill(stolen)
			r.load.waitForProgress(t)

			r.load.exclude(others...)
			r.poseAsLeader(stolen, others, setKeyring(f.forge(kind)))
			r.wantSealed(earlier, others...)
			// The former leader also becomes sealed when it returns. All nodes stay sealed after a restart.
			r.Start(stolen)
			r.wantSealed(earlier, stolen)
			r.kill(r.Region.Nodes...)
			r.Start(r.Region.Nodes...)
			r.wantSealed(earlier, r.Region.Nodes...)
			r.kill(r.Region.Nodes...)
			r.load.Stop()

			// Search all files for wrapped key material. The attacker's key must not unwrap any of it. To show that the
			// search works, the real recovery key must unwrap some.
			files := newSearch(t, r.Region.ID, f.manifest.ClusterID)
			files.addFiles(r.Dir)
			files.addFiles(r.backups)
			made := r.load.ciphertexts.All()
			for _, c := range []harness.Ciphertext{made[0], made[len(made)-1]} {
				if len(files.recover(openKey(t, r.recoveryKey), c)) == 0 {
					t.Error("the search finds nothing even with the recovery key")
				}
				if found := files.recover(f.key, c); len(found) > 0 {
					t.Errorf("the thief's key recovers material from %v", found)
				}
			}

			// Restore the backup from before the attack on a spare host.
			n, flags := r.TakeSpare()
			list := filepath.Join(r.backups, r.Region.ID+".destroyed")
			restore := []string{"backup", "restore", saved, "--destroyed", list, "--root-key", r.recoveryKey}
			r.MustRun(n, append(restore, flags...)...)
			r.startRestored(n)
			earlier.verify(t, r.Region.Nodes)
		})
	}
}

// poseAsLeader uses a dead node's certificate to append a command to the Raft log of one of the two other nodes. It
// picks the node with the longer log, which then wins the next election and commits the command.
func (r *region) poseAsLeader(stolen *devregion.Node, others []*devregion.Node, c *storepb.Command) {
	thief := r.peer(stolen)
	harness.Retry(r.T, "acting as the leader", func() error {
		term := r.status(others[0]).Term + 10
		var longest *devregion.Node
		var end protocol.LogPosition
		for _, n := range others {
			if err := thief.Lead(voter(n), term, protocol.LogPosition{}); err != nil {
				return err
			}
		}
		for _, n := range others { // Without a real leader, the nodes' Raft logs no longer change.
			if own := r.status(n).LogEnd; own.Index > end.Index {
				longest = n
				end = own
			}
		}
		return thief.Lead(voter(longest), term, end, c)
	})
}

// wantSealed waits until the given nodes have failed to open the keyring. CreateKey and Decrypt must then fail on them.
func (r *region) wantSealed(earlier *load, nodes ...*devregion.Node) {
	r.T.Helper()
	for _, n := range nodes {
		harness.Retry(r.T, "waiting until "+n.ID+" is sealed", func() error {
			var response struct{ Status protocol.NodeStatus }
			_, text := harness.TryGet(n.OpsURL() + "/status")
			err := json.Unmarshal([]byte(text), &response)
			isForged := strings.Contains(response.Status.SealError, seal.ErrUnwrap.Error())
			if err != nil || !response.Status.Sealed || !isForged {
				return errors.New(text)
			}
			return nil
		})
		c := r.at(n)
		_, errWrap := c.CreateKey(r.T.Context(), client.CreateKeyRequest{})
		errUnwrap := earlier.ciphertexts.Next().Decrypt(r.T.Context(), c)
		if errWrap == nil || errUnwrap == nil {
			r.T.Errorf("at the sealed node %s, CreateKey returns %v and Decrypt returns %v; want both to fail",
				n.ID, errWrap, errUnwrap)
		}
	}
}

// rejectForgedKeyrings uses a node's certificate to send the leader forged keyrings, as writes that a follower
// forwards. The leader must reject them.
func (r *region) rejectForgedKeyrings(stolen *devregion.Node) {
	r.T.Helper()
	for _, kind := range []string{ownKeyring, ownHolder} {
		harness.Retry(r.T, "forwarding "+kind, func() error {
			forged := r.newForger(r.saveBackup()).forge(kind)
			result, err := r.peer(stolen).Forward(r.T.Context(), voter(r.Leader(r.Region)), setKeyring(forged))
			switch {
			case err == nil && result.Code == storepb.Code_OK:
				r.T.Fatalf("the leader accepts the forgery %s", kind)
			case err == nil: // A concurrent rotation made the forgery outdated, so try again.
				return fmt.Errorf("the result is %s", result.Code)
			case strings.Contains(err.Error(), "cannot open the proposed keyring"):
				return nil
			}
			return err
		})
	}
}

// rejectForgedBackups makes forged backups from a real one, with correct checksums. On a spare host, both checking and
// restoring each of them must fail.
func (r *region) rejectForgedBackups(saved string, spare *devregion.Node, restoreFlags []string) {
	r.T.Helper()
	r.checkBackups(r.recoveryKey, saved)
	f := r.newForger(saved)
	genuine, err := os.ReadFile(saved)
	must.OK(r.T, err)

	keyring := f.newKeyring()
	command, err := keyring.Next()
	must.OK(r.T, err)
	region := f.manifest.KeyringRegion().WithKeyring(command)
	whole := *f.manifest
	whole.Keyring = region.Keyring
	whole.Keyrings = region.Keyrings
	whole.Canary = region.Canary
	must.OK(r.T, whole.SetSettings(keyring, join.Settings{}))
	wholeFile := rewriteBackup(r.T, genuine, &whole, keyring)
	checked, err := backup.Check(r.T.Context(), bytes.NewReader(wholeFile), f.key, nil)
	if err != nil {
		r.T.Fatalf("the forged backup is not even valid for the forger's key: %v", err)
	}
	checked.Close()

	copies := *f.manifest
	copies.Keyrings = region.Keyrings
	for what, file := range map[string][]byte{
		"keyring": wholeFile,
		"copies":  rewriteBackup(r.T, genuine, &copies, keyring),
		"trailer": rewriteBackup(r.T, genuine, f.manifest, keyring),
	} {
		path := filepath.Join(r.T.TempDir(), "forged.backup")
		must.OK(r.T, os.WriteFile(path, file, 0o600))
		for _, args := range [][]string{{"backup", "check"}, append([]string{"backup", "restore"}, restoreFlags...)} {
			_, err := r.Run(spare, append(args, path, "--root-key", r.recoveryKey)...)
			if err == nil || !strings.Contains(err.Error(), "was modified after the region wrote it") {
				r.T.Fatalf("%q of a backup with a forged %s returns %v; "+
					`want an error that contains "was modified after the region wrote it"`, args[:2], what, err)
			}
		}
	}
	if _, err := os.Stat(spare.DataDir); !errors.Is(err, fs.ErrNotExist) {
		r.T.Errorf("a rejected restore has left a data directory: %v", err)
	}
}

// rewriteBackup returns a backup with the records of genuine, the manifest m, and a trailer authenticated by keyring.
func rewriteBackup(t testing.TB, genuine []byte, m *backup.Manifest, keyring *keys.Keyring) []byte {
	const magic = "MERIBAK1"
	withSum := func(b []byte) []byte {
		sum := sha256.Sum256(b)
		return append(b, sum[:]...)
	}
	start := len(magic) + 4 + int(binary.BigEndian.Uint32(genuine[len(magic):])) + sha256.Size
	records := genuine[start : len(genuine)-crypto.FingerprintBytes-sha256.Size]
	manifest, err := json.Marshal(m)
	must.OK(t, err)
	header := binary.BigEndian.AppendUint32([]byte(magic), uint32(len(manifest)))
	file := append(withSum(append(header, manifest...)), records...)
	sum := sha256.Sum256(file)
	trailer := crypto.Binding{Region: m.Region, Purpose: crypto.PurposeBackup, Name: "trailer"}
	fingerprint, err := keyring.Fingerprint(trailer, sum[:])
	must.OK(t, err)
	return withSum(append(file, fingerprint...))
}

// The kinds of forged keyrings.
const (
	ownKeyring = "own-keyring" // a keyring with the forger's KEKs, which the region's real keys can decrypt
	ownHolder  = "own-holder"  // the real keyring, changed so that the forger's key can decrypt it too
)

// forger is an attacker who builds forged keyrings. The keys that can decrypt a keyring are called its holders. The
// attacker knows their public keys, and a backup's manifest. It does not know the secret authentication key with which
// each holder recognizes a genuine keyring.
type forger struct {
	t        testing.TB
	key      seal.Provider
	manifest *backup.Manifest
	// holders lists the keys that can decrypt the forgery: the forger's key and the region's real ones. The forger does
	// not know their secret authentication keys, so every entry has the forger's own.
	holders []*storepb.KeyHolder
}

func (r *region) newForger(saved string) *forger {
	f := &forger{t: r.T, key: openKey(r.T, generateKey(r.T)), manifest: readManifest(r.T, saved)}
	own, err := seal.HolderOf(f.key)
	must.OK(r.T, err)
	f.holders = []*storepb.KeyHolder{{KeyId: own.KeyID, PublicKey: own.PublicKey, AuthKey: own.AuthKey}}
	genuine, err := f.manifest.OpenKeyring(r.T.Context(), openKey(r.T, r.recoveryKey))
	must.OK(r.T, err)
	defer genuine.Close()
	for _, h := range genuine.Content.Holders {
		f.holders = append(f.holders, &storepb.KeyHolder{KeyId: h.KeyId, PublicKey: h.PublicKey, AuthKey: own.AuthKey})
	}
	return f
}

// newKeyring returns a keyring with the forger's KEKs. It has the same version number (Generation) as the keyring in
// the backup, so that its next version looks like a regular update.
func (f *forger) newKeyring() *keys.Keyring {
	region := f.manifest.KeyringRegion()
	wrapped, canary, err := keys.Generate(f.t.Context(), f.key, region.Region, region.ClusterID)
	must.OK(f.t, err)
	region.Keyring = store.EncryptedKeyring{}
	region.Keyrings = []store.WrappedKeyring{store.WrappedKeyring(wrapped)}
	region.Canary = canary
	k, err := keys.Open(f.t.Context(), region, f.key)
	must.OK(f.t, err)
	f.t.Cleanup(func() { k.Close() })
	for range f.manifest.Keyring.Epoch {
		must.OK(f.t, k.AddKEK(nil))
	}
	k.Generation = f.manifest.Keyring.Generation
	k.Content.Holders = f.holders
	return k
}

// forge returns a command that sets a forged keyring of the given kind. The forgery's version number is one above that
// of the keyring in the backup.
func (f *forger) forge(kind string) *storepb.SetKeyring {
	c, err := f.newKeyring().Next()
	must.OK(f.t, err)
	if kind == ownHolder {
		c.Keyring.Epoch = f.manifest.Keyring.Epoch
		c.Keyring.Ciphertext = f.manifest.Keyring.Ciphertext
		c.Canary = f.manifest.Canary
		c.Copies = c.Copies[:1]
		for _, w := range f.manifest.Keyrings {
			genuine := &storepb.WrappedKeyring{Provider: w.Provider, KeyId: w.KeyID, Ciphertext: w.Ciphertext}
			c.Copies = append(c.Copies, genuine)
		}
	}
	return c
}

func setKeyring(c *storepb.SetKeyring) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_SetKeyring{SetKeyring: c}}
}

// peer returns a fake cluster member that authenticates with the given node's certificate.
func (r *region) peer(n *devregion.Node) clustertest.Peer {
	files := loadConfig(r.T, n).Listen.Cluster.TLS
	return clustertest.Peer{
		Region: r.Region.ID, NodeID: n.ID, Address: "127.0.0.1:0", Advertise: n.Cluster,
		CertFile: files.Cert, KeyFile: files.Key, CAFile: files.CA,
	}
}

func voter(n *devregion.Node) settings.Voter { return settings.Voter{ID: n.ID, Address: n.Cluster} }

// saveBackup returns the path of a new backup.
func (r *region) saveBackup() string {
	r.T.Helper()
	path := filepath.Join(r.T.TempDir(), "saved.backup")
	r.MustRun(r.RunningMembers()[0], "backup", "save", path)
	return path
}

func readManifest(t testing.TB, path string) *backup.Manifest {
	m, err := backup.ReadManifest(path)
	must.OK(t, err)
	return m
}
