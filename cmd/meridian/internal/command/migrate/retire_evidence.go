package migrate

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/census"
	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// maxListedTables is the number of tables up to which the text of a statement names each. Its JSON names all.
const maxListedTables = 20

// checkEvidence fails if the censuses cannot show that the subject of r is not needed.
func (r *retirement) checkEvidence() error {
	var err error
	switch e := r.Statement; e.Gap() {
	case census.NoGap:
		return nil
	case census.HiddenPlaces:
		err = fmt.Errorf(
			"these places of the database cannot be read, so they might still need %s: %s As a last resort, "+
				"--allow-unreadable passes over every place and value that cannot be read, now or later",
			r.subject(), describeHidden(e.Hidden()),
		)
	case census.EmptyPlaces:
		err = fmt.Errorf(
			"%s, so there is no evidence whether %s is needed; if that source should be empty, omit it and pass one "+
				"that has ciphertexts", strings.Join(e.Empty(), "; "), r.subject(),
		)
	case census.UnknownValues:
		err = fmt.Errorf(
			"some values were not recognized (%s), so they might still need %s. Pass --allow-unreadable only if you "+
				"know that none does", describeUnknown(&e.Totals), r.subject(),
		)
	}
	return clierr.Fail(clierr.ExitVerification, err)
}

// describeHidden lists the places that cannot be read. It offers the grants that help, and then the flags that leave
// out exactly these places.
func describeHidden(hidden []table.HiddenPlace) string {
	var places, grants, flags []string
	for _, h := range hidden {
		places = append(places, h.Name+" ("+h.Reason+")")
		if h.Grant != "" {
			grants = append(grants, h.Grant)
		}
		if h.Exclude != "" {
			flags = append(flags, "--exclude", h.Exclude)
		}
	}
	text := strings.Join(places, ", ") + "."
	if len(grants) > 0 {
		text += " To search them, have the database's owner run: " + strings.Join(slices.Compact(grants), " ")
	}
	if len(flags) > 0 {
		text += " If you know that a place holds no ciphertext, leave it out (" + shellWords(flags...) + ")."
	}
	return text
}

// describeUnknown counts the rows and the other places about which the census says nothing.
func describeUnknown(t *census.Totals) string {
	var parts []string
	if t.UnknownRows > 0 {
		parts = append(parts, cliout.FormatCount(uint64(t.UnknownRows), "unknown row", "unknown rows"))
	}
	if t.UnreadPlaces > 0 {
		parts = append(parts, cliout.FormatCount(uint64(t.UnreadPlaces), "unreadable place", "unreadable places"))
	}
	return strings.Join(parts, " and ")
}

// repeatedFlags decide which ciphertexts a retirement checks, and whether it passes. None can hold a secret.
var repeatedFlags = []string{
	"region", "version", "format", "col-ciphertext", "dir", "glob", "db", "table", "key", "column", "where",
	"exclude", "allow-unreadable", "pending-days",
}

// repeatCommand returns the command line that checks some keys, or those with some tags, in the same places. It changes
// nothing.
func (f *retireFlags) repeatCommand(c *cobra.Command, keys, tags []string) string {
	words := slices.Concat([]string{"meridian", "key", "retire"}, keys, []string{"--dry-run"})
	if f.checksPending {
		words = append(words, "--check-pending")
	}
	for _, tag := range tags {
		words = append(words, "--tag", tag)
	}
	for _, file := range f.census {
		words = append(words, "--census", file)
	}
	words = append(words, cli.ChangedFlags(c, func(name string) bool { return slices.Contains(repeatedFlags, name) })...)
	return shellWords(words...)
}

// writeEvidence prints what was searched, after the given label and value pairs.
func (r *retirement) writeEvidence(w io.Writer, fields ...string) {
	e := r.Statement
	fields = append(fields, "  checked", e.Began, "  census", r.censusSummary())
	add := func(label string, values []string) {
		for _, value := range values {
			fields = append(fields, label, value)
			label = ""
		}
	}
	var searched, excluded, changed, unread []string
	for _, p := range e.Places {
		searched = append(searched, describePlace(p)...)
		for _, passed := range p.PassedOver {
			unread = append(unread, filepath.Join(p.Name, passed.Path)+": "+passed.Reason)
		}
		if p.Coverage != nil {
			excluded = p.Coverage.Excluded
			changed = p.Coverage.Changed
		}
	}
	for _, h := range e.Hidden() {
		unread = append(unread, h.Name+": "+h.Reason)
	}
	switch {
	case slices.Contains(e.Exclude, excludeAll):
		excluded = []string{"all other columns and tables of the database, and any rows outside a filter"}
	case len(excluded) > maxListedTables:
		excluded = []string{fmt.Sprintf("%s tables and columns that match %s; --output json lists them",
			formatNumber(int64(len(excluded))), strings.Join(e.Exclude, " or "))}
	}
	add("  searched", searched)
	add("  excluded", excluded)
	for _, name := range changed {
		unread = append(unread, name+": it was dropped, emptied or rewritten before it was read")
	}
	add("  not read", unread)
	add("  not covered", e.NotCovered)
	add("  to repeat", []string{e.Repeat})
	cliout.Fields(w, fields...)
}

// describePlace returns a line with the place and its counts, and a line for each table of a small database.
func describePlace(p census.Place) []string {
	counts := formatCiphertexts(p.Ciphertexts)
	if p.Unknown > 0 {
		counts += ", " + formatNumber(p.Unknown) + " unknown"
	}
	switch p.Kind {
	case census.KindColumn:
		return []string{fmt.Sprintf("%s in %s: %s, %s", p, p.Name, formatRows(p.Rows), counts)}
	case census.KindDatabase:
		lines := []string{fmt.Sprintf("%s as %s: %s, %s", p, p.Coverage.User, describeTables(p.Coverage.Tables), counts)}
		if len(p.Coverage.Tables) > maxListedTables {
			return append(lines, "  --output json lists each table")
		}
		for _, t := range p.Coverage.Tables {
			lines = append(lines, fmt.Sprintf("  %s (%s): %s", t.Name, strings.Join(t.Columns, ", "), formatRows(t.Rows)))
		}
		return lines
	}
	return []string{fmt.Sprintf("%s: %s, %s", p, formatRows(p.Rows), counts)}
}

func describeTables(tables []*table.SearchedTable) string {
	var rows int64
	for _, t := range tables {
		rows += t.Rows
	}
	return formatRows(rows) + " in " + formatTables(len(tables))
}
