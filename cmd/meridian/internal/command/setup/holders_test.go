package setup

import (
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/crypto/seal"
)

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

	built := &cluster.RecoveryReport{KeyHolders: []protocol.KeyHolder{{KeyID: "another"}}}
	if err := h.checkResumedRecoveryKey(built, nil); err == nil || !strings.Contains(err.Error(), "seal add") {
		t.Errorf("with a key that is not a holder: got %v, want advice to add it", err)
	}
	built.KeyHolders = append(built.KeyHolders, protocol.KeyHolder{KeyID: keyID(key)})
	if err := h.checkResumedRecoveryKey(built, nil); err != nil {
		t.Errorf("with the key of the interrupted run: %v", err)
	}
}
