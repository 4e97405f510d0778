package install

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

	"meridian/cmd/meridian/internal/config"
	"meridian/deploy/systemd"
	"meridian/store/bounded"
	"meridian/store/durable"
	"meridian/store/seal"
)

// SystemDataDir is the parent of the data directories of nodes that systemd runs. The unit may write only there.
const SystemDataDir = "/var/lib/meridian"

// The paths and the user that the unit template in deploy/systemd relies on.
const (
	unitFile   = "/etc/systemd/system/meridian@.service"
	unitBinary = "/usr/local/bin/meridian"
	unitUser   = "meridian"
)

// The paths at which the .deb and .rpm install the unit template and the executable. unitFile and unitBinary would hide
// them, and with them every upgrade of the package.
const (
	packageUnitFile = "/usr/lib/systemd/system/meridian@.service"
	packageBinary   = "/usr/bin/meridian"
)

// maxBinarySize bounds reads of the executable. It is many times the actual size.
const maxBinarySize = 512 << 20

// Unit is the name of a node's systemd unit, meridian@NODE.
type Unit string

// UnitFor returns the unit that runs the node with the given configuration file.
func UnitFor(configFile string) Unit {
	return Unit("meridian@" + strings.TrimSuffix(filepath.Base(configFile), ".yaml"))
}

// CanManageSystemd reports whether the host runs systemd and this process is root.
func CanManageSystemd() bool { return os.Geteuid() == 0 && Exists("/run/systemd/system") }

// UnitFileExists reports whether the unit template is installed.
func UnitFileExists() bool { return Exists(unitFile) || Exists(packageUnitFile) }

// hasPackage reports whether the package is installed in the file system at root.
func hasPackage(root string) bool {
	return Exists(filepath.Join(root, packageUnitFile)) && Exists(filepath.Join(root, packageBinary))
}

// CheckUnitCanRun returns an error if a different build of the program is installed, or if the data or audit directory
// is outside SystemDataDir. The directories are not checked if the unit template has a drop-in directory, whatever that
// contains.
func CheckUnitCanRun(cfg *config.Config) error {
	for _, dir := range []string{cfg.Node.Data, cfg.AuditDir()} {
		if !strings.HasPrefix(dir+"/", SystemDataDir+"/") && !Exists(unitFile+".d") {
			return fmt.Errorf("the systemd unit can write only under %s: mount the disk there, or first add "+
				"ReadWritePaths=%s in %s.d/", SystemDataDir, dir, unitFile)
		}
	}
	_, err := binaryToInstall("/")
	return err
}

// binaryToInstall returns the content of the running executable if the file system at root has none for the unit to
// start, and nil if it has the same build. A different build is an error, and so is a copy that hides the package's.
func binaryToInstall(root string) ([]byte, error) {
	running, err := bounded.ReadFile(filepath.Join(root, "/proc/self/exe"), maxBinarySize)
	if err != nil {
		return nil, err
	}
	path := unitBinary
	advice := "replace it with this one"
	if hasPackage(root) {
		if err := checkPackageNotHidden(root); err != nil {
			return nil, err
		}
		path = packageBinary
		advice = "install the package of this build"
	}
	switch installed, err := bounded.ReadFile(filepath.Join(root, path), maxBinarySize); {
	case errors.Is(err, fs.ErrNotExist):
		return running, nil
	case err != nil || bytes.Equal(running, installed):
		return nil, err
	}
	return nil, fmt.Errorf("the systemd unit starts %s, which is a different build from this one: run that binary, or %s",
		path, advice)
}

// checkPackageNotHidden returns an error if unitBinary exists and is not a link to the package's executable.
func checkPackageNotHidden(root string) error {
	local, err := os.Stat(filepath.Join(root, unitBinary))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	packaged, err := os.Stat(filepath.Join(root, packageBinary))
	if err != nil || os.SameFile(local, packaged) {
		return err
	}
	return fmt.Errorf("%s hides the package's %s, so upgrades of the package would not reach it: delete it, and run "+
		"this command again", unitBinary, packageBinary)
}

// Install installs the executable and the unit template, unless the package provides them. It creates the system user,
// and gives that user ownership of configDir and the node's data and key. It does not start the unit, and fails if a
// different build is already installed. A backup directory that cannot be created is no reason not to serve, so that
// error goes to onBackupDirError and the installation continues.
func (u Unit) Install(ctx context.Context, configDir string, cfg *config.Config, onBackupDirError func(error)) error {
	err := installProgram("/")
	if err == nil && runCommand(ctx, "id", unitUser) != nil {
		err = runCommand(ctx, "useradd", "--system", "--user-group", "--home-dir", SystemDataDir,
			"--shell", "/usr/sbin/nologin", unitUser)
	}
	if err == nil {
		err = u.allowBackups(ctx, cfg.Backups.To, onBackupDirError)
	}
	if err != nil {
		return err
	}
	owned := []string{configDir + "/", cfg.Node.Data + "/"}
	for _, path := range []string{cfg.Seal.NodeKey, cfg.Seal.NodeKey + seal.PendingSuffix} { // may be outside both
		if Exists(path) {
			owned = append(owned, path)
		}
	}
	return errors.Join(
		runCommand(ctx, append([]string{"chown", "-hR", unitUser + ":" + unitUser}, owned...)...),
		durable.SyncFileSystems(append(owned, filepath.Dir(unitFile))...),
		runCommand(ctx, "systemctl", "daemon-reload"),
	)
}

// installProgram writes unitBinary and unitFile to the file system at root, unless that has the package.
func installProgram(root string) error {
	binary, err := binaryToInstall(root)
	if err != nil || hasPackage(root) {
		return err
	}
	binaryPath := filepath.Join(root, unitBinary)
	unitPath := filepath.Join(root, unitFile)
	if binary != nil {
		if err := durable.WriteFile(binaryPath, binary, 0o755); err != nil {
			return err
		}
	}
	if err := (Files{unitPath: systemd.Unit}).Write(); err != nil {
		return err
	}
	return errors.Join(os.Chmod(binaryPath, 0o755), os.Chmod(unitPath, 0o644))
}

// allowBackups writes a drop-in that lets the unit write to the backup directory, and creates that directory if
// necessary; an existing one keeps its owner. It does nothing if dir is empty or below SystemDataDir.
func (u Unit) allowBackups(ctx context.Context, dir string, onDirError func(error)) error {
	if dir == "" || strings.HasPrefix(dir, SystemDataDir+"/") {
		return nil
	}
	if !Exists(dir) {
		err := runCommand(ctx, "install", "-d", "-m", "0700", "-o", unitUser, "-g", unitUser, dir)
		if err == nil {
			err = durable.SyncFileSystems(dir)
		}
		if err != nil {
			onDirError(err)
		}
	}
	dropIns := filepath.Join(filepath.Dir(unitFile), string(u)+".service.d")
	text := fmt.Appendf(nil, "[Service]\nReadWritePaths=%q\n", "-"+strings.ReplaceAll(dir, "%", "%%"))
	return cmp.Or(
		os.MkdirAll(dropIns, 0o755),
		os.Chmod(dropIns, 0o755),
		durable.WriteFile(filepath.Join(dropIns, "backups.conf"), text, 0o644),
	)
}

// Enable starts the unit now and at every boot.
func (u Unit) Enable(ctx context.Context) error {
	if err := runCommand(ctx, "systemctl", "enable", "--now", string(u)); err != nil {
		return err
	}
	return durable.SyncFileSystems(filepath.Dir(unitFile))
}

// Stop stops the unit and leaves it enabled.
func (u Unit) Stop(ctx context.Context) error { return runCommand(ctx, "systemctl", "stop", string(u)) }

// Retire stops and disables the unit. It also clears the failed state that a removed node exits with, which would
// make systemd report the host as degraded.
func (u Unit) Retire(ctx context.Context) error {
	err := runCommand(ctx, "systemctl", "disable", "--now", string(u))
	if err == nil && runCommand(ctx, "systemctl", "is-failed", string(u)) == nil {
		err = runCommand(ctx, "systemctl", "reset-failed", string(u))
	}
	return err
}

// ExplainFailure returns an error that says why the unit is not running: the node's last status text if systemd has
// one, and otherwise cause.
func (u Unit) ExplainFailure(ctx context.Context, cause error) error {
	show := exec.CommandContext(ctx, "systemctl", "show", "--property", "StatusText", "--value", string(u))
	status, err := show.Output()
	status = bytes.TrimSpace(status)
	if err != nil || len(status) == 0 {
		return fmt.Errorf("%s is not running (%w): see journalctl -u %[1]s", u, cause)
	}
	return fmt.Errorf("%s %s", u, status)
}

// runCommand runs a program. If it fails, the error includes the command line and the output.
func runCommand(ctx context.Context, args ...string) error {
	if output, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(output))
	}
	return nil
}
