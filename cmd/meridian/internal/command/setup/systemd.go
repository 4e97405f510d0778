package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/deploy/systemd"
	"meridian/store/bounded"
	"meridian/store/durable"
)

// What the unit counts on.
const (
	unitFile   = "/etc/systemd/system/meridian@.service"
	unitBinary = "/usr/local/bin/meridian"
	unitUser   = "meridian"
)

func (h *host) unit() string { return "meridian@" + strings.TrimSuffix(filepath.Base(h.file), ".yaml") }

// unitRuns reports whether the node of a folder is for the unit to run, and this command may see to that.
func unitRuns(dir string) bool {
	return dir == cli.SystemDir && os.Geteuid() == 0 && exists("/run/systemd/system")
}

// bySystemd is how to do something to the node, for the end of a message.
func (h *host) bySystemd(verb string) string {
	if !h.systemd {
		return ""
	}
	return ": systemctl " + verb + " " + h.unit()
}

// checkForUnit refuses what the unit could not run.
func checkForUnit(cfg *config.Config) error {
	for _, dir := range []string{cfg.Node.Data, cfg.TrailDir()} {
		if !strings.HasPrefix(dir+"/", systemData+"/") && !exists(unitFile+".d") {
			return fmt.Errorf("the unit may write below %s alone: mount the disk there, or first allow ReadWritePaths=%s in %s.d/", systemData, dir, unitFile)
		}
	}
	_, err := missingBinary()
	return err
}

// maxBinary is many times the size of this program.
const maxBinary = 512 << 20

// missingBinary returns this program, unless it is where the unit starts it.
func missingBinary() ([]byte, error) {
	own, err := bounded.ReadFile("/proc/self/exe", maxBinary)
	if err != nil {
		return nil, err
	}
	switch there, err := bounded.ReadFile(unitBinary, maxBinary); {
	case errors.Is(err, fs.ErrNotExist):
		return own, nil
	case err != nil || bytes.Equal(own, there):
		return nil, err
	}
	return nil, fmt.Errorf("%s, which the unit starts, is another build than this one: run that, or put this one in its place", unitBinary)
}

// installUnit gives the host user, program and unit, and the user the node's files.
func (h *host) installUnit(ctx context.Context) error {
	binary, err := missingBinary()
	if binary != nil {
		err = durable.WriteFile(unitBinary, binary, 0o755)
	}
	if err == nil && command(ctx, "id", unitUser) != nil {
		err = command(ctx, "useradd", "--system", "--user-group", "--home-dir", systemData, "--shell", "/usr/sbin/nologin", unitUser)
	}
	if err == nil {
		err = cmp.Or(files{unitFile: systemd.Unit}.write(), h.allowBackups(ctx))
	}
	if err != nil {
		return err
	}
	return errors.Join(
		os.Chmod(unitBinary, 0o755), os.Chmod(unitFile, 0o644),
		command(ctx, "chown", "-hR", unitUser+":"+unitUser, h.dir+"/", h.node.Node.Data+"/"), command(ctx, "systemctl", "daemon-reload"),
	)
}

// allowBackups lets the unit write in backups.to. A folder that is there already keeps its owner.
func (h *host) allowBackups(ctx context.Context) error {
	to := h.node.Backups.To
	if to == "" || strings.HasPrefix(to, systemData+"/") {
		return nil
	}
	if !exists(to) {
		if err := command(ctx, "install", "-d", "-m", "0700", "-o", unitUser, "-g", unitUser, to); err != nil {
			fmt.Fprintln(h.Err, "! there will be no backups on this host:", err) // which is no reason not to serve
		}
	}
	dropIns := filepath.Join(filepath.Dir(unitFile), h.unit()+".service.d")
	text := fmt.Appendf(nil, "[Service]\nReadWritePaths=%q\n", "-"+strings.ReplaceAll(to, "%", "%%"))
	return cmp.Or(os.MkdirAll(dropIns, 0o755), os.Chmod(dropIns, 0o755), durable.WriteFile(filepath.Join(dropIns, "backups.conf"), text, 0o644))
}

// retireUnit has systemd forget the node. One that was removed has failed, for which the host would count as degraded.
func (h *host) retireUnit(ctx context.Context) error {
	err := command(ctx, "systemctl", "disable", "--now", h.unit())
	if err == nil && command(ctx, "systemctl", "is-failed", h.unit()) == nil {
		err = command(ctx, "systemctl", "reset-failed", h.unit())
	}
	return err
}

// unitSays is why the node does not run, in its own last words if systemd has them.
func (h *host) unitSays(ctx context.Context, cause error) error {
	said, err := exec.CommandContext(ctx, "systemctl", "show", "--property", "StatusText", "--value", h.unit()).Output()
	said = bytes.TrimSpace(said)
	if err != nil || len(said) == 0 {
		return fmt.Errorf("%s does not run (%w): see journalctl -u %[1]s", h.unit(), cause)
	}
	return fmt.Errorf("%s %s", h.unit(), said)
}

func command(ctx context.Context, words ...string) error {
	if said, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, bytes.TrimSpace(said))
	}
	return nil
}
