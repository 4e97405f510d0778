package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/migrate/census"
	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// databaseView is the part of a census that only a whole database has.
type databaseView struct {
	table.Coverage
	Found []foundColumn `json:"found"`

	draft string // the file that --out has written
}

// foundColumn is a column with ciphertexts.
type foundColumn struct {
	Column string `json:"column"`
	Blobs  int64  `json:"blobs"`
	Plan   string `json:"plan"` // the command that plans its move, or a comment
}

// isWholeDatabase reports whether the flags name a database, but no table.
func (f *tableFlags) isWholeDatabase() bool { return f.searches && f.given() && f.spec.Table == "" }

// checkWholeDatabase rejects the flags that describe a table.
func (f *tableFlags) checkWholeDatabase() error {
	for _, n := range f.recorded() {
		if n.value != "" {
			return clierr.UsageError("--%s needs --table; omit both to search the whole database", n.flag)
		}
	}
	return nil
}

// searchDatabase adds the ciphertexts of all columns to the census, except the column of named, which may be nil.
// With needsAll, it reads nothing if the catalog already shows that a place cannot be read.
func (f *tableFlags) searchDatabase(
	ctx context.Context, p *cliout.Printer, view *censusView, named *table.Table, needsAll bool,
) error {
	source, err := f.parseSource()
	if err != nil {
		return err
	}
	search, err := table.OpenSearch(ctx, source, f.exclude, named)
	if errors.Is(err, table.ErrPattern) && f.places != "" {
		return clierr.UsageError("%s: exclude: %w", f.places, err)
	}
	if errors.Is(err, table.ErrPattern) {
		return clierr.UsageError("--exclude: %w", err)
	}
	if err != nil {
		return tableError(err)
	}
	defer search.Close()
	if f.onSearch != nil {
		if err := f.onSearch(search); err != nil {
			return err
		}
	}
	view.Database = &databaseView{}
	if needsAll && len(search.Hidden) > 0 {
		search.Tables = nil
		view.Database.Coverage = search.Coverage
		return nil
	}
	p.Warn("Searching %s: %s in %s. Meanwhile the server keeps old row versions.",
		search.Database, formatSize(search.Bytes), formatTables(len(search.Tables)))
	stop := showSearchProgress(p, search)
	visit, finish := f.newVisitor(ctx, view)
	err = search.Run(ctx, visit)
	stop()
	finish()
	view.Database.Coverage = search.Coverage
	return tableError(err)
}

// newVisitor returns a visitor that counts the ciphertexts of each value, and lists the columns that have any. Call
// finish after the search.
func (f *tableFlags) newVisitor(ctx context.Context, view *censusView) (visit table.Visitor, finish func()) {
	var current *table.SearchedTable
	var names []string // of the current table's columns
	var blobs []int64  // in each of them
	reads := map[string]*census.TableReads{}
	foundAt := map[string]int{}
	found := &view.Database.Found
	endRead := func() {}
	finish = func() {
		endRead()
		for i, name := range names {
			if at, ok := foundAt[name]; ok {
				(*found)[at].Blobs = max((*found)[at].Blobs, blobs[i])
			} else if blobs[i] > 0 {
				foundAt[name] = len(*found)
				*found = append(*found, foundColumn{name, blobs[i], f.planCommand(current, current.Columns[i])})
			}
		}
	}
	return func(t *table.SearchedTable, column int, value []byte, rowName func() table.RowName) error {
		if t != current {
			finish()
			current = t
			names = names[:0]
			for _, name := range t.Columns {
				names = append(names, t.Name+"."+name)
			}
			blobs = make([]int64, len(names))
			reads[t.Name] = cmp.Or(reads[t.Name], new(census.TableReads))
			endRead = view.BeginRead(reads[t.Name])
		}
		n, err := view.AddValue(ctx, names[column], value, rowName)
		blobs[column] += n
		if n > 0 && err == nil && f.onBlobs != nil {
			err = f.onBlobs(t, t.Columns[column], value)
		}
		return err
	}, finish
}

// planCommand returns the command that plans the move of a column, without the regions and the encryption context.
func (f *tableFlags) planCommand(t *table.SearchedTable, column string) string {
	if t.IsView {
		return "# " + t.Name + " is a materialized view: refresh it after its tables have moved"
	}
	if t.IsLargeObjects {
		return "# " + t.Name + " holds the large objects, which only the application can move"
	}
	command := shellWords(
		"meridian", "migrate", "plan", "--db", f.db, "--table", t.Spec.Table, "--key", cmp.Or(t.Spec.Key, "COLUMNS"),
		"--column", column,
	)
	if t.Spec.Key == "" {
		command += "  # no primary key: name the columns of a unique index"
	}
	return command
}

// showSearchProgress shows a spinner until stop is called. Without a terminal, it prints a line periodically.
func showSearchProgress(p *cliout.Printer, search *table.Search) (stop func()) {
	if p.Quiet || p.NoProgress {
		return func() {}
	}
	var bar *cliout.RowBar
	if cliout.IsTerminal(p.Err) {
		bar = cliout.StartBar(p, "searching", 0)
	}
	next := time.Now().Add(progressInterval)
	search.OnProgress = func(i int) {
		t := search.Tables[i]
		line := cliout.Printable(fmt.Sprintf("table %d of %d, %s: %s", i+1, len(search.Tables), t.Name, formatRows(t.Rows)))
		bar.Update(0, line)
		if bar == nil && time.Now().After(next) {
			next = time.Now().Add(progressInterval)
			fmt.Fprintln(p.Err, line)
		}
	}
	return bar.Stop
}

func formatTables(n int) string { return cliout.FormatCount(uint64(n), "table", "tables") }

func formatSize(bytes int64) string {
	if bytes < 0 {
		return "an unknown size"
	}
	return formatNumber(max(bytes>>20, 1)) + " MiB"
}

// write prints the columns with ciphertexts, what the census has read, and the next step.
func (v *databaseView) write(p *cliout.Printer, w io.Writer, counts []census.Count) {
	keys := map[string]map[string]bool{}
	for _, n := range counts {
		if keys[n.Column] == nil {
			keys[n.Column] = map[string]bool{}
		}
		keys[n.Column][n.Key] = true
	}
	var cells [][]string
	for _, c := range v.Found {
		cells = append(cells, []string{cliout.Printable(c.Column), formatNumber(c.Blobs), strconv.Itoa(len(keys[c.Column]))})
	}
	p.Table(w, []string{"COLUMN", "CIPHERTEXTS", "KEYS"}, cells)
	fmt.Fprintf(w, "Searched %s.\n", describeTables(v.Tables))
	if len(v.Excluded) > 0 {
		fmt.Fprintln(w, "Excluded:", cliout.Printable(strings.Join(v.Excluded, ", ")))
	}
	if v.draft != "" {
		fmt.Fprintf(w, "Wrote %s. Complete it, and check it with meridian migrate plan --places.\n", cliout.Printable(v.draft))
	} else if len(v.Found) > 0 {
		fmt.Fprintln(w, "To draft the file with which a run moves these columns, add --out FILE.")
	}
}
