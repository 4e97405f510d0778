package rowdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/crypto"
)

func TestInvalidConfigIsRejectedBeforeAnyWrite(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "keys")
	migratetest.WriteFiles(t, base, map[string]string{"keys/a.dek": encoded("blob a"), "full/x": ""})
	if err := os.Symlink("keys", filepath.Join(base, "alias")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []Config{
		{Dir: dir, Glob: "*.dek", Out: dir},                                 // the output is the input
		{Dir: dir, Glob: "*.dek", Out: filepath.Join(dir, "out")},           // the output is inside the input
		{Dir: dir, Glob: "*.dek", Out: filepath.Join(base, "alias", "out")}, // the same, through a symlink
		{Dir: dir, Glob: "*.dek", Out: filepath.Join(base, "full")},         // the output is not empty
		{Dir: dir, Glob: "[", Out: filepath.Join(base, "new")},              // a malformed pattern
		{Dir: dir, Out: filepath.Join(base, "new")},                         // no pattern
		{Dir: filepath.Join(base, "none"), Glob: "*"},                       // no input
	} {
		cfg, _ := dirConfig(t, base, &markingMethod{})
		c.Journal = cfg.Journal
		cfg.Store = New(c)
		if _, err := migrate.Run(t.Context(), cfg); err == nil {
			t.Errorf("%+v was accepted, want an error", c)
		}
		if got := migratetest.ReadFiles(t, base); len(got) != 2 {
			t.Errorf("%+v left %q; want only the 2 original files", c, got)
		}
	}
}

// The configured destination key and context apply to every file. A file's own .context file overrides the context.
func TestConfiguredKeyAndContextApplyToEachFile(t *testing.T) {
	dir := t.TempDir()
	migratetest.WriteFiles(t, dir, map[string]string{"a.dek": encoded("blob a"), "b.dek": encoded("blob b"), "b.dek.context": "{}"})
	sealing, err := crypto.NewContext([]crypto.Pair{{Name: "app", Value: "pay"}})
	if err != nil {
		t.Fatal(err)
	}
	f := New(Config{Dir: dir, Glob: "*.dek", Context: sealing, To: "alias/x"})
	if err := f.Open(); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, want := range []crypto.Context{sealing, {}} {
		if row, err := f.Next(t.Context()); err != nil || row.To != "alias/x" || !row.Context.Equal(want) {
			t.Errorf(`Next returned %+v, %v; want To = "alias/x", Context = %v and no error`, row, err, want)
		}
	}
}

// If a file's name is too long to take the suffix .context, the file is moved without a context.
func TestFileWithTheLongestName(t *testing.T) {
	base := t.TempDir()
	name := strings.Repeat("n", 251) + ".dek"
	migratetest.WriteFiles(t, filepath.Join(base, "keys"), map[string]string{name: encoded("blob a")})
	cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 2}})
	if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts != (journal.Counts{Moved: 1}) {
		t.Fatalf("Run returned %+v, %v; want one moved row", last, err)
	}
	if got := migratetest.ReadFiles(t, filepath.Join(base, "keys")); len(got) != 1 || got[name] != encoded("kblob a") {
		t.Errorf(`the directory holds %q, want only the moved file`, got)
	}
}
