package migrate

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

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
	return errors.Join(dirErr, f.table.check(c))
}

// countPlaces takes a census of each place, and passes it to add.
func (f *retireFlags) countPlaces(c *cobra.Command, p *cliout.Printer, add func(place, *censusView)) error {
	for _, path := range f.census {
		var census censusView
		census.SearchesWholeRows = true
		switch err := f.rows.count(c, &census, path); {
		case rowfile.IsFormatError(err):
			return clierr.UsageError("%w", err)
		case err != nil:
			return err
		}
		add(place{Kind: kindFile, Name: path}, &census)
	}
	if f.dir.given() {
		var census censusView
		if err := f.dir.count(c, p, &census); err != nil {
			return err
		}
		add(place{Kind: kindDirectory, Name: f.dir.dir, Glob: f.dir.glob}, &census)
	}
	if f.table.given() {
		return f.countDatabase(c, p, add)
	}
	return nil
}

// countDatabase takes a census of the named column, if there is one, and another of the rest of the database.
func (f *retireFlags) countDatabase(c *cobra.Command, p *cliout.Printer, add func(place, *censusView)) (err error) {
	ctx, stop := process.Interruptible(c.Context())
	defer stop()
	var named *table.Table
	if spec := f.table.spec; spec.Table != "" {
		var census censusView
		named, err = f.table.countColumn(ctx, p, &census)
		if err != nil {
			return err
		}
		add(place{Kind: kindColumn, Name: named.Database(), Table: spec.Table, Column: spec.Blob, Where: spec.Where}, &census)
		if slices.Equal(f.table.exclude, []string{excludeAll}) {
			return nil
		}
	}
	var census censusView
	if err := f.table.searchDatabase(ctx, p, &census, named, !f.unreadable); err != nil {
		return err
	}
	add(place{Kind: kindDatabase, Name: census.Database.Database}, &census)
	return nil
}

// count runs the census over all places and adds the totals to r and the others. keys name the keys in the statement.
// It prints the unknown rows, even with --quiet.
func (f *retireFlags) count(
	c *cobra.Command, p *cliout.Printer, keys []string, r *retirement, others ...*retirement,
) error {
	r.Statement = &evidence{
		Began: time.Now().UTC().Format(time.RFC3339), Exclude: f.table.exclude, AllowUnreadable: f.unreadable,
		NotCovered: notCovered, Repeat: repeatCommand(c, keys, f.census),
	}
	r.At = r.Statement.Began
	err := f.countPlaces(c, p, func(at place, census *censusView) {
		census.Finish()
		r.addPlace(at, census)
		for _, each := range append(others, r) {
			each.add(census)
		}
	})
	if err != nil {
		return err
	}
	if len(r.Unknown) > 0 && f.unreadable {
		fmt.Fprintln(p.Err, "--allow-unreadable passes over these, which may need the key:")
	}
	for _, kinds := range r.Unknown {
		if f.unreadable || p.IsHuman() {
			writeUnknown(p.Err, kinds)
		}
	}
	return nil
}

// checkEvidence fails if a source is no evidence, or if a row or a place is unknown without --allow-unreadable.
func (f *retireFlags) checkEvidence(r *retirement) error {
	subject := r.subject()
	switch hidden := r.Statement.hidden(); {
	case len(hidden) > 0 && !f.unreadable:
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"these places of the database cannot be read, so they might still need %s: %s", subject, describeHidden(hidden,
				"Where no GRANT helps, pass --allow-unreadable, but only if you know that those places do not need it"),
		))
	case len(r.empty) > 0: // for example, a pattern that matches no file
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"%s, so there is no evidence whether %s is needed; if that source should "+
				"be empty, omit it and pass one that has ciphertexts",
			strings.Join(r.empty, "; "), subject,
		))
	case r.Unreadable > 0 && !f.unreadable:
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"some values were not recognized (%s), so they might still need %s. Pass --allow-unreadable only if you "+
				"know that none does",
			r.describeUnknown(), subject,
		))
	}
	return nil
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

// addPlace adds a place to the statement, and notes if it is no evidence.
func (r *retirement) addPlace(at place, census *censusView) {
	r.Unmatched += census.Unmatched
	r.PassedOver = append(r.PassedOver, census.PassedOver...)
	r.Census = append(r.Census, at.String())
	r.hasNonFiles = r.hasNonFiles || at.Kind != kindFile
	hasColumn := slices.ContainsFunc(r.Statement.Places, func(p place) bool { return p.Kind == kindColumn })
	switch {
	case at.Kind == kindDatabase && hasColumn: // that column is the evidence
	case (at.Kind == kindDatabase || at.Kind == kindColumn) && len(census.Counts) == 0:
		r.empty = append(r.empty, at.String()+": no ciphertext found")
	case census.Rows == 0:
		r.empty = append(r.empty, at.String()+": no rows found")
	}
	r.Statement.Places = append(r.Statement.Places, at.withCounts(census))
}

// add adds the counts of one place.
func (r *retirement) add(census *censusView) {
	r.Rows += census.Rows
	r.hasEnvelopes = r.hasEnvelopes || census.Envelopes > 0
	r.knownRows += census.Rows - census.Unknown
	r.Unreadable += census.Unknown
	for _, place := range census.PassedOver {
		if !place.IsRow {
			r.Unreadable++
		}
	}
	if census.Database != nil {
		r.Unreadable += int64(len(census.Database.Hidden))
	}
	if census.Unknown > 0 {
		r.Unknown = append(r.Unknown, census.Kinds)
	}
	for _, n := range census.Counts {
		if n.Key != r.Key {
			continue
		}
		r.Needed = append(r.Needed, n)
		if r.covers(n.Version) {
			r.Ciphertexts += n.Blobs
		}
	}
}

// censusSummary describes the census in one line.
func (r *retirement) censusSummary() string {
	noun := "file"
	if r.hasNonFiles {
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
		if r.Unreadable > 0 {
			finding += "; " + r.describeUnknown() + " may need " + subject
		}
	case r.knownRows == 0:
		finding = r.describeUnknown() + " may need " + subject
	case r.Unreadable > 0:
		finding = fmt.Sprintf("%s under other %ss; %s may need %s",
			cliout.FormatNumber(uint64(r.knownRows)), unit, r.describeUnknown(), subject)
	case r.hasEnvelopes:
		finding = "a search, which cannot see into compressed parts, found none under " + subject
	}
	if r.Unmatched > 0 {
		finding += "; the pattern left out " + formatFiles(r.Unmatched)
	}
	sources := cliout.FormatCount(uint64(len(r.Census)), noun, noun+"s")
	return fmt.Sprintf("%s, %s: %s", sources, formatRows(r.Rows), finding)
}

// describeFound counts the ciphertexts of the version. An envelope can have several in one row.
func (r *retirement) describeFound() string {
	if r.hasEnvelopes || r.Ciphertexts > r.Rows {
		return formatCiphertexts(r.Ciphertexts) + " in " + formatRows(r.Rows)
	}
	return shareOfRows(r.Ciphertexts, r.Rows)
}

func formatCiphertexts(n int64) string {
	return cliout.FormatCount(uint64(n), "ciphertext", "ciphertexts")
}

// describeUnknown counts the rows and the other places about which the census says nothing.
func (r *retirement) describeUnknown() string {
	var parts []string
	rows := r.Rows - r.knownRows
	if rows > 0 {
		parts = append(parts, cliout.FormatCount(uint64(rows), "unknown row", "unknown rows"))
	}
	if places := r.Unreadable - rows; places > 0 {
		parts = append(parts, cliout.FormatCount(uint64(places), "unreadable place", "unreadable places"))
	}
	return strings.Join(parts, " and ")
}
