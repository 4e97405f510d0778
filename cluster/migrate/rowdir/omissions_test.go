package rowdir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"meridian/cluster/migrate/migratetest"
	"meridian/store/storetest/must"
)

// A pattern without a slash matches file names at any depth. "**" matches across directories, braces are literal, and
// "[!...]" negates a class. With LegacyGlob, as in earlier releases, "**" is like "*", and "!" is an ordinary character.
func TestPatterns(t *testing.T) {
	const all = "0.dek a/1.dek a/b/2.dek a/b/.c/3.dek ab/4.dek a/{5}.dek"
	for _, c := range []struct {
		cfg  Config
		want string
	}{
		{Config{Glob: "*.dek"}, all},
		{Config{Glob: "**.dek"}, all},
		{Config{Glob: "**/*.dek"}, all},
		{Config{Glob: "**/**.dek"}, all},
		{Config{Glob: "**/**/*.dek"}, all},
		{Config{Glob: "**/*.dek", LegacyGlob: true}, "a/1.dek ab/4.dek a/{5}.dek"},
		{Config{Glob: "*/?.dek"}, "a/1.dek ab/4.dek"},
		{Config{Glob: "a/**/?.dek"}, "a/1.dek a/b/2.dek a/b/.c/3.dek"},
		{Config{Glob: "a/**.dek"}, "a/1.dek a/b/2.dek a/b/.c/3.dek a/{5}.dek"},
		{Config{Glob: "a**/?.dek"}, "a/1.dek a/b/2.dek a/b/.c/3.dek ab/4.dek"},
		{Config{Glob: "**/b/**"}, "a/b/2.dek a/b/.c/3.dek"},
		{Config{Glob: "**/{*}.dek"}, "a/{5}.dek"},
		{Config{Glob: `**/\{*`}, "a/{5}.dek"},
		{Config{Glob: "[!1-3].dek"}, "0.dek ab/4.dek"},
		{Config{Glob: "[!2].dek", LegacyGlob: true}, "a/b/2.dek"},
		{Config{Glob: "**/[^1-3].dek"}, "0.dek ab/4.dek"},
	} {
		matches := c.cfg.matcher()
		got := slices.DeleteFunc(strings.Fields(all+" a/6.txt"), func(at string) bool { return !matches(at) })
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s matches %v, want %s", c.cfg.Glob, got, c.want)
		}
	}
}

// FindOmissions lists the paths that may hold ciphertexts but that a migration would skip:
//   - symlinks and FIFOs whose names match the pattern
//   - temporary files
//   - .context files without a ciphertext file
//   - links to directories, and dangling links
//   - unreadable directories
//
// The two .txt files do not match the pattern, so they are counted but not listed.
func TestWalkNamesEachPlaceThatItPassesOver(t *testing.T) {
	dir := t.TempDir()
	migratetest.WriteFiles(t, dir, map[string]string{
		"a.dek": "", "a.dek.context": "", "orphan.dek.context": "", ".meridian-1.dek": "", "a.txt": "", "closed/b.dek": "",
	})
	for link, target := range map[string]string{
		"link.dek": "a.dek", "link.txt": filepath.Join(dir, "a.txt"), "volume": t.TempDir(), "unmounted": "../none",
	} {
		must.OK(t, os.Symlink(target, filepath.Join(dir, link)))
	}
	must.OK(t, syscall.Mkfifo(filepath.Join(dir, "fifo.dek"), 0o600))
	must.OK(t, os.Chmod(filepath.Join(dir, "closed"), 0))
	t.Cleanup(func() { must.OK(t, os.Chmod(filepath.Join(dir, "closed"), 0o700)) })
	want := []string{".meridian-1.dek", "fifo.dek", "link.dek", "orphan.dek.context", "unmounted", "volume"}
	if os.Geteuid() != 0 {
		want = slices.Insert(want, 1, "closed")
	}

	omitted, err := FindOmissions(t.Context(), Config{Dir: dir, Glob: "*.dek*"})
	must.OK(t, err)
	var got []string
	for _, place := range omitted.PassedOver {
		got = append(got, place.Path)
	}
	if !slices.Equal(got, want) || omitted.Unmatched != 2 {
		t.Errorf("the walk passes over %v and leaves out %d files, want %v and 2", got, omitted.Unmatched, want)
	}
}
