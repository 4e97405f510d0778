package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/membership/join"
	"meridian/cluster/node/clustertest"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/devregion"
)

// This build runs on an earlier release's data. The release's users must have exactly the permissions that they had.
// The release also exported the user named "app" to a file. Importing that file into the second region must give the
// user the same permissions there.
func TestReleasedUsers(t *testing.T) {
	forReleasesWith(t, "users", func(t *testing.T, release string) {
		r := startReleased(t, release)
		r.checkPermissions()

		second := r.Layout.Regions[1]
		encrypt := "encrypt alias/aes text --context app=pay"
		r.exitsAs("app", second, encrypt, clierr.ExitDenied)
		r.wantOutput("imported into "+second.ID, "user", "import", filepath.Join("users", "export.json"),
			"--regions", r.file, "--region", second.ID, "--yes", "--reason", "test")
		r.exitsAs("app", second, encrypt, clierr.ExitOK)
		r.exitsAs("app", second, "encrypt alias/aes text", clierr.ExitDenied)
	})
}

// This build restores a backup that an earlier release made. The release's revocation list records the disables and
// deletions that came after the backup, and the restore must reapply them.
func TestReleasedBackup(t *testing.T) {
	forReleasesWith(t, "users", func(t *testing.T, release string) {
		r := startReleased(t, release)
		region := r.Layout.Regions[0]
		backup := filepath.Join("backups", region.ID+".backup")
		list := filepath.Join("backups", region.ID+".destroyed")
		rootKey := filepath.Join(region.Dir, "root.key")
		r.Stop(region.Nodes...)
		r.wantOutput("is intact and can be decrypted", "backup", "check", backup, "--destroyed", list, "--root-key", rootKey)
		r.restore(backup, rootKey, "--destroyed", list)
		r.compareRecordedOutput("decrypt", "verify", "policy", "alias")
		r.checkPermissions()
		r.wantOutput("Disabled", "key", "describe", "alias/revoked", "--regions", r.file)
	})
}

// The audit log that an earlier release wrote must verify against the signed checkpoint that was saved with it. The
// test checks that for an untouched copy, and again after this build has run on the data. This build must continue the
// log's hash chain, not start a second one.
func TestReleasedAuditLog(t *testing.T) {
	forReleasesWith(t, "users", func(t *testing.T, release string) {
		untouched := t.TempDir()
		clustertest.Decompress(t, filepath.Join(release, "regions"), untouched)
		r := startReleased(t, release)
		r.Stop(r.Layout.Nodes()...)
		for _, region := range r.Layout.Regions {
			checkpoint := filepath.Join("audit", region.ID+".checkpoint")
			for _, root := range []string{untouched, r.Layout.Dir} {
				dir := filepath.Join(root, region.ID, "data", region.Nodes[0].ID, "audit")
				r.wantOutput("Your checkpoint proves", "audit", "verify", dir, "--checkpoint", checkpoint)
				chains, err := filepath.Glob(filepath.Join(dir, "*", "CHECKPOINTS"))
				if err != nil || len(chains) != 1 {
					t.Errorf("hash chains %q, want the release's one only: %v", chains, err)
				}
			}
		}
	})
}

// This build runs on an earlier release's data. "key describe" must show the same time of last use as the release
// recorded. The test checks the SM4 key, because the AES key's time changes when the regions start.
func TestReleasedKeyUsage(t *testing.T) {
	forReleasesWith(t, "users", func(t *testing.T, release string) {
		r := startReleased(t, release)
		recorded := r.readRecordedCommands()
		i := slices.IndexFunc(recorded, func(a recordedCommand) bool { return a.Output["spec"] == "Aliyun_SM4" && lastUse(a) != "" })
		if i < 0 {
			t.Fatal("the fixture describes no SM4 key that was used")
		}
		want := fmt.Sprintf(`"last_used": %q`, lastUse(recorded[i]))
		r.wantOutput(want, append(recorded[i].Run, "--regions", r.file, "--output", "json")...)
	})
}

// lastUse returns a key's time of last use from the recorded output of "key describe", or "" if there is none.
func lastUse(a recordedCommand) string {
	use, _ := a.Output["use"].(map[string]any)
	last, _ := use["last_used"].(string)
	return last
}

// This build parses a join token that an earlier release issued, and finds its region and address.
func TestReleasedJoinToken(t *testing.T) {
	forReleasesWith(t, "users", func(t *testing.T, release string) {
		text := readTrimmed(t, filepath.Join(release, "join-token"))
		token, err := join.ParseToken(text)
		if err != nil || token.Region != "cn-local-1" || !strings.HasPrefix(token.Address, "127.0.0.1:") {
			t.Errorf("got the region %q and the address %q, %v; want cn-local-1 and a loopback address",
				token.Region, token.Address, err)
		}
	})
}

// checkPermissions runs commands in the first region as each user in the release's fixture (see testdata/make), and
// checks which are allowed.
func (r *releasedRegions) checkPermissions() {
	r.T.Helper()
	for _, c := range []struct {
		user, command string
		want          int
	}{
		{"app", "encrypt alias/aes text --context app=pay", clierr.ExitOK},
		{"app", "encrypt alias/aes text --context app=other", clierr.ExitDenied},
		{"app", "encrypt alias/sm4 text --context app=pay", clierr.ExitDenied},
		{"reader", "alias list", clierr.ExitOK},
		{"reader", "encrypt alias/aes text", clierr.ExitDenied},
		{"denied", "encrypt alias/aes text", clierr.ExitOK},
		{"denied", "encrypt alias/guarded text", clierr.ExitDenied}, // denied by the key policy
		// These three users had access when the backup was saved, and lost it afterwards.
		{"disabled", "encrypt alias/aes text", clierr.ExitDenied},
		{"deleted", "encrypt alias/aes text", clierr.ExitDenied},
		{"inactive", "encrypt alias/aes text", clierr.ExitDenied},
	} {
		r.exitsAs(c.user, r.Layout.Regions[0], c.command, c.want)
	}
}

// exitsAs runs a command with the access key of one of the release's users, and expects an exit code.
func (r *releasedRegions) exitsAs(user string, region *devregion.Region, command string, want int) {
	r.T.Helper()
	args := append(strings.Fields(command),
		"--endpoint", region.Nodes[0].Endpoint(), "--ca", region.CAFile,
		"--access-key-id", readTrimmed(r.T, filepath.Join("users", user+".id")),
		"--access-key-secret-file", filepath.Join("users", user+".secret"))
	if code, _, stderr := r.run(args...); code != want {
		r.T.Errorf("%s in %s: %s: exit code %d, want %d: %s", user, region.ID, command, code, want, stderr)
	}
}

func readTrimmed(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}
