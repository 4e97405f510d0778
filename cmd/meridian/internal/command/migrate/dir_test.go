package migrate

import (
	"bytes"
	"maps"
	"path/filepath"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// In --glob, "**" matches any number of directories, but earlier releases treated it like "*". A migration that resumes
// from the journal of such a release keeps the old meaning (LegacyGlob), and prints a warning. Whether the journal is
// old or new, the migration's options must equal those recorded in it, or the migration could not resume.
func TestDoubleStarKeepsTheMeaningThatItHadInAJournal(t *testing.T) {
	for _, isOld := range []bool{false, true} {
		f := dirFlags{dir: "keys", glob: "**/*.dek"}
		recorded := f.options()
		if isOld {
			recorded = map[string]string{"glob": "**/*.dek", "context": "", "key": ""}
		}
		path := filepath.Join(t.TempDir(), "journal")
		j, err := journal.Create(path, journal.Header{Input: f.dir, Options: recorded})
		if err != nil {
			t.Fatal(err)
		}
		defer j.Close()

		var warning bytes.Buffer
		f.keepMeaningOfGlob(&cliout.Printer{Err: &warning}, path)
		cfg, err := f.config("", path)
		if err != nil || cfg.LegacyGlob != isOld || (warning.Len() > 0) != isOld || !maps.Equal(f.options(), recorded) {
			t.Errorf("after %v: got the options %v, LegacyGlob = %t, the warning %q and %v",
				recorded, f.options(), cfg.LegacyGlob, &warning, err)
		}
	}
}
