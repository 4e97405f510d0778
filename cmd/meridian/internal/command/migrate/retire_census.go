package migrate

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/census"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/kms"
)

// checkPlaces validates the flags of the directory and the database. Unlike a migration, a retirement may read both,
// and files too.
func (f *retireFlags) checkPlaces(c *cobra.Command) error {
	dirErr := checkNoDirFlags(c)
	if f.dir.given() {
		dirErr = f.dir.checkDir()
	}
	return errors.Join(dirErr, f.table.parse(c))
}

// takeCensus searches all places. refs name the keys in the statement. It prints the unknown rows, even with --quiet.
func (f *retireFlags) takeCensus(c *cobra.Command, p *cliout.Printer, refs []string) (*census.Evidence, error) {
	e := &census.Evidence{
		Began: time.Now().UTC().Format(time.RFC3339), Exclude: f.table.exclude, AllowUnreadable: f.unreadable,
		NotCovered: census.NotCovered, Repeat: f.repeatCommand(c, refs, f.tags),
	}
	if err := f.countPlaces(c, p, e); err != nil {
		return nil, err
	}
	if len(e.Totals.Unknown) > 0 && f.unreadable {
		fmt.Fprintln(p.Err, "--allow-unreadable passes over these, which may need the key:")
	}
	for _, kinds := range e.Totals.Unknown {
		if f.unreadable || p.IsHuman() {
			writeUnknown(p.Err, kinds)
		}
	}
	return e, nil
}

// countPlaces adds a census of each place to the evidence.
func (f *retireFlags) countPlaces(c *cobra.Command, p *cliout.Printer, e *census.Evidence) error {
	for _, path := range f.census {
		var view censusView
		view.SearchesWholeRows = true
		switch err := f.rows.count(c, &view, path); {
		case rowfile.IsFormatError(err):
			return clierr.UsageError("%w", err)
		case err != nil:
			return err
		}
		e.Add(census.Place{Kind: census.KindFile, Name: path}, &view.Census)
	}
	if f.dir.given() {
		var view censusView
		if err := f.dir.count(c, p, &view); err != nil {
			return err
		}
		dir := census.Place{Kind: census.KindDirectory, Name: f.dir.dir, Glob: f.dir.glob, Omissions: view.Omissions}
		e.Add(dir, &view.Census)
	}
	if f.table.given() {
		return f.countDatabase(c, p, e)
	}
	return nil
}

// countDatabase takes a census of the named column, if there is one, and another of the rest of the database. With
// --where, the rest includes that column, so that the filter hides no row.
func (f *retireFlags) countDatabase(c *cobra.Command, p *cliout.Printer, e *census.Evidence) (err error) {
	ctx, stop := process.Interruptible(c.Context())
	defer stop()
	var named *table.Table
	if spec := f.table.spec; spec.Table != "" {
		var view censusView
		named, err = f.table.countColumn(ctx, p, &view)
		if err != nil {
			return err
		}
		column := census.Place{
			Kind: census.KindColumn, Name: named.Database(), Table: spec.Table, Column: spec.Blob, Where: spec.Where,
		}
		e.Add(column, &view.Census)
		if slices.Equal(f.table.exclude, []string{excludeAll}) {
			return nil
		}
	}
	var view censusView
	if err := f.table.searchDatabase(ctx, p, &view, named, !f.unreadable); err != nil {
		return err
	}
	coverage := &view.Database.Coverage
	e.Add(census.Place{Kind: census.KindDatabase, Name: coverage.Database, Coverage: coverage}, &view.Census)
	return nil
}

// count takes the totals, and the counts of r's key, from the evidence.
func (r *retirement) count(e *census.Evidence) {
	r.Statement = e
	r.At = e.Began
	r.Rows = e.Totals.Rows
	r.Unchecked = e.Totals.Unreadable()
	r.Unknown = e.Totals.Unknown
	r.Omissions = e.Totals.Omissions
	r.Needed = e.Under(r.Key)
	for _, n := range r.Needed {
		if r.covers(n.Version) {
			r.Ciphertexts += n.Blobs
		}
	}
}

// checkNoCiphertext fails if the census has found a ciphertext that needs the key or the version.
func (r *retirement) checkNoCiphertext() error {
	if r.Ciphertexts == 0 {
		return nil
	}
	subject := r.subject()
	if r.pendingUntil != "" {
		subject += ", which is already pending deletion on " + cliout.FormatDate(r.pendingUntil) + ","
	}
	return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
		"%s is still needed by %s (%s). meridian key census --list names all. Re-encrypt them first: %s",
		subject, r.describeFound(), r.describePlaces(), howToMove,
	))
}

// subject names the key or the version in an error. The totals of a set have no key.
func (r *retirement) subject() string {
	switch {
	case r.checksOld && r.Key == "":
		return "an old version"
	case r.checksOld:
		return "an old version of key " + r.Key
	case r.Key == "":
		return "one of the keys"
	case r.Version != "":
		return fmt.Sprintf("version %d of key %s", r.Number, r.Key)
	}
	return "key " + r.Key
}

// covers reports whether a version is being retired. Imported material also decrypts under ids that the key does not
// list, so a deletion covers every id, and no id is an old version.
func (r *retirement) covers(version string) bool {
	if r.checksOld {
		return version != r.primary && !r.isImported
	}
	return r.deletesKey || version == r.Version
}

// versionName returns the number of a version, or its id if the key does not list it.
func (r *retirement) versionName(id string) string {
	i := slices.IndexFunc(r.versions, func(v kms.KeyVersion) bool { return v.ID == id })
	if i < 0 {
		return id
	}
	return strconv.Itoa(len(r.versions) - i)
}

// describeNeeded counts the ciphertexts under each version of the key, in all places together.
func (r *retirement) describeNeeded() string {
	var ids []string
	counts := map[string]int64{}
	for _, n := range r.Needed {
		if _, seen := counts[n.Version]; !seen {
			ids = append(ids, n.Version)
		}
		counts[n.Version] += n.Blobs
	}
	var parts []string
	for _, id := range ids {
		parts = append(parts, formatNumber(counts[id])+" under version "+r.versionName(id))
	}
	return strings.Join(parts, ", ")
}

// describePlaces names the first rows that need each retired version.
func (r *retirement) describePlaces() string {
	const maxNames = 3
	var parts, undoFiles []string
	for _, n := range r.Needed {
		if !r.covers(n.Version) {
			continue
		}
		version := r.versionName(n.Version)
		names := strings.Join(n.Rows.Shown[:min(maxNames, len(n.Rows.Shown))], ", ")
		parts = append(parts, fmt.Sprintf("%s under version %s, first in %s", formatNumber(n.Blobs), version, names))
		undoFiles = append(undoFiles, n.UndoFiles...)
	}
	slices.Sort(undoFiles)
	for _, name := range slices.Compact(undoFiles) {
		parts = append(parts, name+" is a migration's undo file, which only its verify and rollback need")
	}
	return cliout.Printable(strings.Join(parts, "; "))
}

// censusSummary describes the census in one line.
func (r *retirement) censusSummary() string {
	totals := &r.Statement.Totals
	knownRows := totals.Rows - totals.UnknownRows
	noun := "file"
	if slices.ContainsFunc(r.Statement.Places, func(p census.Place) bool { return p.Kind != census.KindFile }) {
		noun = "place"
	}
	unit := "version"
	if r.Version == "" && !r.checksOld {
		unit = "key"
	}
	subject := "this " + unit
	if r.Key == "" {
		subject = "these keys"
	}
	if r.checksOld {
		subject = "an old version of a checked key that is not pending deletion"
	}
	finding := "none is encrypted under " + subject
	switch {
	case r.Ciphertexts > 0 && r.checksOld:
		finding = "old versions are still needed by " + formatCiphertexts(r.Ciphertexts)
	case r.Ciphertexts > 0: // only a set has a statement then
		finding = "keys that are left unchanged still have " + formatCiphertexts(r.Ciphertexts)
		if r.Unchecked > 0 {
			finding += "; " + describeUnknown(totals) + " may need " + subject
		}
	case knownRows == 0:
		finding = describeUnknown(totals) + " may need " + subject
	case r.Unchecked > 0:
		finding = fmt.Sprintf("%s under other %ss; %s may need %s",
			cliout.FormatNumber(uint64(knownRows)), unit, describeUnknown(totals), subject)
	case totals.HasEnvelopes:
		finding = "a search, which cannot see into every format, found none under " + subject
	}
	if r.Unmatched > 0 {
		finding += "; the pattern left out " + formatFiles(r.Unmatched)
	}
	sources := cliout.FormatCount(uint64(len(r.Statement.Places)), noun, noun+"s")
	return fmt.Sprintf("%s, %s: %s", sources, formatRows(r.Rows), finding)
}

// describeFound counts the ciphertexts of the version. An envelope can have several in one row.
func (r *retirement) describeFound() string {
	if r.Statement.Totals.HasEnvelopes || r.Ciphertexts > r.Rows {
		return formatCiphertexts(r.Ciphertexts) + " in " + formatRows(r.Rows)
	}
	return shareOfRows(r.Ciphertexts, r.Rows)
}

func formatCiphertexts(n int64) string {
	return cliout.FormatCount(uint64(n), "ciphertext", "ciphertexts")
}
