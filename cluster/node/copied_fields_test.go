package node

import (
	"log/slog"
	"testing"
	"time"

	"meridian/store/seal"
	"meridian/store/storetest/fields"
)

// Joining, restoring and recovering get their settings from the node's.
func TestOfflineWorkGetsEverySetting(t *testing.T) {
	c := fields.Filled[Config]()
	c.Logger = slog.Default()
	c.Now = time.Now
	c.Certificates.Now = time.Now
	c.BootTime = func() time.Duration { return 0 }
	c.Seal = seal.Path("root.key")
	c.RecoveryKey = seal.Path("recovery.key")
	fields.WantAllSet(t, c.recoveryConfig(), "Host.Config.Disk.Free", "Dialer.Transport")
	fields.WantSame(t, c.Transport, c.dialer().Transport)
	fields.WantSame(t, c, c.dirConfig())
	fields.WantSame(t, c, c.certConfig())
}
