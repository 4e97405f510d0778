package migrate

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// count runs the census over all sources and adds the totals to r. It returns an error if a row is under the version, a
// source is empty, or a row or a place is unknown without --allow-unreadable.
func (f *retireFlags) count(c *cobra.Command, p *cliout.Printer, r *retirement) error {
	var found []string
	for _, path := range f.census {
		var census censusView
		switch err := f.rows.count(c, &census, path); {
		case rowfile.IsFormatError(err):
			return clierr.UsageError("%w", err)
		case err != nil:
			return err
		}
		found = append(found, r.add(&census, path)...)
	}
	if f.dir.given() {
		var census censusView
		if err := f.dir.count(c, p, &census); err != nil {
			return err
		}
		r.Omissions = census.Omissions
		source := fmt.Sprintf("%s (%s)", f.dir.dir, f.dir.glob)
		r.Census = append(r.Census, source)
		r.hasNonFiles = true
		found = append(found, r.add(&census, source)...)
	}
	if f.table.given() {
		var census censusView
		if err := f.table.count(c, p, &census); err != nil {
			return err
		}
		source := "table " + f.table.spec.Table
		r.Census = append(r.Census, source)
		r.hasNonFiles = true
		found = append(found, r.add(&census, source)...)
	}
	switch {
	case r.Ciphertexts > 0:
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"version %d of key %s is still needed by %s (%s); re-encrypt them under another version first: %s",
			r.Number, r.Key, r.describeFound(), strings.Join(found, ", "), howToMove,
		))

	case len(r.empty) > 0: // for example, a pattern that matches no file
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"%s: no rows found, so there is no evidence whether version %d of key %s is needed; if that source should "+
				"be empty, omit it and pass one that has ciphertexts",
			strings.Join(r.empty, ", "), r.Number, r.Key,
		))

	case r.Unreadable > 0 && !f.unreadable:
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"some values were not recognized (%s), so they might still need version %d of key %s; meridian key census "+
				"names the first. Pass --allow-unreadable only if you know that none does",
			r.describeUnknown(), r.Number, r.Key,
		))

	}
	return nil
}

// add adds the census of one source, and describes the rows in it that are under the version.
func (r *retirement) add(census *censusView, source string) (found []string) {
	r.Rows += census.Rows
	r.hasEnvelopes = r.hasEnvelopes || census.Envelopes > 0
	r.knownRows += census.Rows - census.Unknown
	r.Unreadable += census.Unknown
	for _, place := range census.PassedOver {
		if !place.IsRow {
			r.Unreadable++
		}
	}
	if census.Rows == 0 {
		r.empty = append(r.empty, source)
	}
	for _, n := range census.Counts {
		if n.Key == r.Key && n.Version == r.Version {
			r.Ciphertexts += n.Blobs
			found = append(found, fmt.Sprintf("%s in %s", cliout.FormatNumber(uint64(n.Blobs)), source))
		}
	}
	return found
}

// censusSummary describes the census in one line.
func (r *retirement) censusSummary() string {
	noun := "files"
	if r.hasNonFiles {
		noun = "places"
	}
	finding := "none is encrypted under this version"
	switch {
	case r.knownRows == 0:
		finding = r.describeUnknown() + " may need this version"
	case r.Unreadable > 0:
		finding = fmt.Sprintf("%s under other versions; %s may need this version",
			cliout.FormatNumber(uint64(r.knownRows)), r.describeUnknown())
	case r.hasEnvelopes:
		finding = "a search, which cannot see into compressed parts, found none under this version"
	}
	if r.Unmatched > 0 {
		finding += "; the pattern left out " + formatFiles(r.Unmatched)
	}
	return fmt.Sprintf("%d %s, %s rows: %s", len(r.Census), noun, cliout.FormatNumber(uint64(r.Rows)), finding)
}

// describeFound counts the ciphertexts of the version. An envelope can have several in one row.
func (r *retirement) describeFound() string {
	if r.hasEnvelopes {
		return cliout.FormatCount(uint64(r.Ciphertexts), "ciphertext", "ciphertexts") + " in " + formatRows(r.Rows)
	}
	return shareOfRows(r.Ciphertexts, r.Rows)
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
