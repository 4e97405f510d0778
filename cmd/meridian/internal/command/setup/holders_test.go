package setup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/config"
	"meridian/store/seal"
)

// A set-up is interrupted after it has created the region, and is run again with a recovery key. That key is accepted
// only if it can already unwrap the region's keyring. Otherwise the error advises `seal add`.
func TestResumingRejectsARecoveryKeyThatTheRegionDidNotGet(t *testing.T) {
	h := &host{recoveryKey: filepath.Join(t.TempDir(), "recovery.key")}
	if err := seal.GenerateFile(h.recoveryKey); err != nil {
		t.Fatal(err)
	}
	key, err := h.readRecoveryKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer key.Close()

	built := &node.RecoveryReport{KeyHolders: []protocol.KeyHolder{{KeyID: "another"}}}
	if err := h.checkResumedRecoveryKey(built, nil); err == nil || !strings.Contains(err.Error(), "seal add") {
		t.Errorf("with a key that is not a holder: got %v, want advice to add it", err)
	}
	built.KeyHolders = append(built.KeyHolders, protocol.KeyHolder{KeyID: keyID(key)})
	if err := h.checkResumedRecoveryKey(built, nil); err != nil {
		t.Errorf("with the key of the interrupted run: %v", err)
	}
}

// An external key provider, such as an HSM, may lock an account after a few failed logins. The set-up is run four times
// with a provider that rejects every login, and must call it only twice in total. The fake provider is a program that
// appends one byte to a file for each call, and exits with 77, the code for a rejected login.
func TestRepeatedSetupStopsAfterTwoFailedLogins(t *testing.T) {
	dir := t.TempDir()
	logins := filepath.Join(dir, "logins")
	cfg := new(config.Config)
	cfg.Seal.Type = config.SealCommand
	cfg.Seal.NodeKey = filepath.Join(dir, "seal.key")
	cfg.Seal.Command.Encrypt = []string{"sh", "-c", `printf x >>"$0"; exit 77`, logins}
	for range 4 {
		if err := new(host).checkProvider(t.Context(), cfg); !errors.Is(err, seal.ErrLoginRejected) {
			t.Fatalf("got %v, want a rejected login", err)
		}
	}
	if got, err := os.ReadFile(logins); len(got) != 2 {
		t.Errorf("got %d failed logins (%v), want 2", len(got), err)
	}
}
