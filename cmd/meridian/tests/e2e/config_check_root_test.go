//go:build e2e

package e2e

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// Root can read every file, so `config check` must check as the user that runs the node.
func TestConfigCheckAsRootActsAsTheNodesUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to another user")
	}
	t.Parallel()
	const nodeUser = 61998
	r := harness.StartRegions(t, 1, 1)
	node := r.Layout.Nodes()[0]
	r.Stop(node)
	loaded, err := config.Load(config.Options{File: node.ConfigFile})
	must.OK(t, err)
	cfg := &loaded.Config
	check := func() (string, error) {
		output, err := exec.CommandContext(t.Context(), harness.Binary, "config", "check", node.ConfigFile,
			"--set", "listen.api.tls.ca="+r.Layout.Regions[0].CAFile).CombinedOutput()
		return string(output), err
	}

	must.OK(t, os.Chown(cfg.Node.Data, nodeUser, nodeUser))
	if output, err := check(); err != nil {
		t.Errorf("a node of root in another user's directory: got %q, want ok", output)
	}

	dir := filepath.Dir(node.ConfigFile)
	must.OK(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		must.OK(t, err)
		return os.Lchown(path, nodeUser, nodeUser)
	}))
	for parent := filepath.Dir(dir); len(parent) > len(os.TempDir()); parent = filepath.Dir(parent) {
		must.OK(t, os.Chmod(parent, 0o711))
	}
	if output, err := check(); err != nil {
		t.Fatalf("a node of another user: got %q, want ok", output)
	}

	for _, path := range []string{
		strings.TrimPrefix(string(cfg.Access.Root.Secret), "file://"), cfg.Seal.Path, node.ConfigFile, dir,
		cfg.Listen.API.TLS.Key, cfg.Listen.Cluster.TLS.Cert, r.Layout.Regions[0].CAFile,
		filepath.Join(cfg.Node.Data, "state.db"), filepath.Join(cfg.Node.Data, "audit"),
	} {
		must.OK(t, os.Chown(path, 0, 0))
		must.OK(t, os.Chmod(path, 0o700))
		output, err := check()
		if err == nil || !strings.Contains(output, path) || !strings.Contains(output, "permission denied") {
			t.Errorf("only root can read %s: got %q, want an error that says so", path, output)
		}
		must.OK(t, os.Chown(path, nodeUser, nodeUser))
	}
}
