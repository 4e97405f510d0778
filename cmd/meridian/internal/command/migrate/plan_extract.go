package migrate

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/embedded"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/crypto"
)

const (
	sampleRows     = 200 // the rows whose whole values a plan reads
	maxSuggestions = 50
)

// extractAdvice is what a plan has learned from a sample of the values in which a ciphertext is only a part.
type extractAdvice struct {
	Sampled int `json:"sampled_rows"`
	// Suggestions are for a plan without --extract, and Omitted counts those beyond maxSuggestions. TryOne is the command
	// that moves one row with the first of them, or with the plan's own --extract. It is empty if no row would move.
	Suggestions []extractSuggestion `json:"suggestions,omitempty"`
	Omitted     int                 `json:"suggestions_cut,omitempty"`
	TryOne      string              `json:"try_one,omitempty"`
	// Further counts the sampled rows that need the source for a ciphertext that --extract does not select.
	Further int `json:"further_ciphertexts,omitempty"`
}

type extractSuggestion struct {
	Extract string `json:"extract"`
	Rows    int    `json:"rows"` // of the sample

	keys []string // of those rows
}

// extractSample draws rows evenly from a table: with --extract those that have a ciphertext, and otherwise the others.
type extractSample struct {
	extract string // the plan's --extract, if any
	trial   string // with that, the key of the first row that would move
	random  *rand.Rand
	seen    int
	keys    []string
	own     [][]byte // the ciphertexts that --extract has selected
}

func newExtractSample(spec table.Spec) *extractSample {
	return &extractSample{extract: spec.Extract, random: rand.New(rand.NewPCG(0, 0))}
}

func (s *extractSample) lacksTrial() bool { return s.extract != "" && s.trial == "" }

func (s *extractSample) offer(row *rowfile.Row) {
	_, err := crypto.ParseBlob(row.Blob)
	if s.extract != "" && row.Blob == nil || s.extract == "" && (err == nil || row.Skip) {
		return
	}
	s.seen++
	if len(s.keys) < sampleRows {
		s.keys = append(s.keys, row.ID)
		s.own = append(s.own, row.Value())
	} else if i := s.random.IntN(s.seen); i < sampleRows {
		s.keys[i] = row.ID
		s.own[i] = row.Value()
	}
}

// trialCommand returns the command that moves the plan's rows, without --extract and --where.
func (f *planFlags) trialCommand(c *cobra.Command) []string {
	planOnly := []string{"extract", "where", "list-bad", "output", "quiet", "places"}
	words := cli.ChangedFlags(c, func(name string) bool { return !slices.Contains(planOnly, name) })
	add := func(flag string, values ...string) {
		for _, value := range values {
			if f.part != nil && value != "" { // otherwise the command line has it
				words = append(words, "--"+flag, value)
			}
		}
	}
	add("table", f.table.spec.Table)
	add("key", f.table.key...)
	add("column", f.table.spec.Blob)
	add("context", f.table.constants...)
	add("context-from", f.table.entries...)
	add("context-column", f.table.spec.Context)
	return slices.Concat([]string{"meridian", "migrate", "run"}, words, []string{"--journal", f.trialJournal})
}

// advise reads the sampled values. It returns nil if it has nothing to say.
func (r plannedRows) advise(trialCommand []string) (*extractAdvice, error) {
	if len(r.sample.keys) == 0 {
		return nil, nil
	}
	values, err := r.table.ReadValues(r.ctx, r.sample.keys)
	if err != nil {
		return nil, err
	}
	suggester, err := r.table.NewSuggester(r.ctx)
	if err != nil {
		return nil, err
	}
	advice := &extractAdvice{Sampled: len(values)}
	extract := r.sample.extract
	key := r.sample.trial
	if extract != "" {
		advice.Further, err = r.countFurther(values)
	} else {
		all := suggest(suggester, r.sample.keys, values)
		if len(all) == 0 {
			return nil, nil
		}
		advice.Suggestions = all[:min(len(all), maxSuggestions)]
		advice.Omitted = len(all) - len(advice.Suggestions)
		extract = all[0].Extract
		key, err = r.findTrial(all[0].keys, values)
	}
	if err != nil || key == "" {
		return advice, err
	}
	where, err := suggester.Condition(r.ctx, key)
	advice.TryOne = shellWords(append(trialCommand, "--extract", extract, "--where", where)...)
	return advice, err
}

// suggest returns the expressions, those that fit the most values first, and the positions of an array in their order.
func suggest(suggester *table.Suggester, keys []string, values map[string][]byte) []extractSuggestion {
	byExtract := map[string]extractSuggestion{}
	for _, key := range keys {
		for _, sql := range suggester.Expressions(values[key]) {
			earlier := byExtract[sql]
			byExtract[sql] = extractSuggestion{Extract: sql, Rows: earlier.Rows + 1, keys: append(earlier.keys, key)}
		}
	}
	return slices.SortedFunc(maps.Values(byExtract), func(a, b extractSuggestion) int {
		return cmp.Or(b.Rows-a.Rows, len(a.Extract)-len(b.Extract), cmp.Compare(a.Extract, b.Extract))
	})
}

// findTrial returns the first key of a value whose ciphertexts would all move, whichever an expression selects, or "".
func (r plannedRows) findTrial(keys []string, values map[string][]byte) (string, error) {
	for _, key := range keys {
		if toMove, all, err := r.countBlobs(values[key]); err != nil || toMove > 0 && toMove == all {
			return key, err
		}
	}
	return "", nil
}

// countBlobs counts the ciphertexts in a value that a run would move, and all of them.
func (r plannedRows) countBlobs(value []byte) (toMove, all int64, err error) {
	blobs := table.ForeignBlobs(value)
	embedded.NewScanner(func(h crypto.Header) { blobs = append(blobs, h.EmptyBlob()) }).ScanValue(value)
	var rows []*rowfile.Row
	for _, blob := range blobs {
		row := &rowfile.Row{Blob: blob}
		r.transfer.rules.Apply(row)
		if !row.Skip {
			rows = append(rows, row)
		}
	}
	toMove, err = r.transfer.CountNeedSource(r.ctx, rows)
	return toMove, int64(len(blobs)), err
}

// countFurther counts the values that need the source even without the ciphertext that --extract selects.
func (r plannedRows) countFurther(values map[string][]byte) (count int, _ error) {
	for i, key := range r.sample.keys {
		needed, _, err := r.countBlobs(bytes.ReplaceAll(values[key], r.sample.own[i], []byte(" ")))
		if err != nil {
			return 0, err
		}
		if needed > 0 {
			count++
		}
	}
	return count, nil
}

func (a *extractAdvice) write(w io.Writer) {
	if len(a.Suggestions) > 0 {
		fmt.Fprintln(w, "Some ciphertexts are inside a larger value. Each of these flags selects one, and needs a run of its own:")
	}
	for _, s := range a.Suggestions {
		fmt.Fprintf(w, "  --extract %s    # fits %d of %d sampled rows\n", cliout.Printable(quoteWord(s.Extract)), s.Rows, a.Sampled)
	}
	if a.Omitted > 0 {
		fmt.Fprintf(w, "  and %d more\n", a.Omitted)
	}
	if len(a.Suggestions) > 1 {
		fmt.Fprintln(w, "A file of places covers them in one run, and every position of an array: meridian key census --out FILE")
	}
	if a.Further > 0 {
		fmt.Fprintf(w, "%d of %d sampled rows hold a further ciphertext that needs the source, and that this run would not "+
			"move. To see its flag, repeat the plan without --extract\n", a.Further, a.Sampled)
	}
	if a.TryOne == "" {
		return
	}
	fmt.Fprintln(w, "An application that authenticates its wrapped key, or stores its length, cannot read a moved row.")
	fmt.Fprintln(w, "No check can see that. So move one row, and read it in the application first:")
	fmt.Fprintln(w, " ", cliout.Printable(a.TryOne))
}
