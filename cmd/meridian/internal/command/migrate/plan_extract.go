package migrate

import (
	"bytes"
	"cmp"
	"context"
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

// sampleRows is the number of rows whose whole values a plan reads.
const sampleRows = 200

// extractAdvice is what a plan has learned from a sample of the values in which a ciphertext is only a part.
type extractAdvice struct {
	Sampled int `json:"sampled_rows"`
	// Suggestions are for a plan without --extract. TryOne is the command that moves one row with the first of them, or
	// with the plan's own --extract.
	Suggestions []extractSuggestion `json:"suggestions,omitempty"`
	TryOne      string              `json:"try_one,omitempty"`
	// Further counts the sampled rows that need the source for a ciphertext that --extract does not select.
	Further int `json:"further_ciphertexts,omitempty"`
}

type extractSuggestion struct {
	Extract string `json:"extract"`
	Rows    int    `json:"rows"` // of the sample

	key string // of one such row
}

// extractSample draws rows evenly from a table: with --extract those that have a ciphertext, and otherwise the others.
type extractSample struct {
	hasExtract bool
	random     *rand.Rand
	seen       int
	keys       []string
	own        [][]byte // the ciphertexts that --extract has selected
}

func newExtractSample(spec table.Spec) *extractSample {
	return &extractSample{hasExtract: spec.Extract != "", random: rand.New(rand.NewPCG(0, 0))}
}

func (s *extractSample) offer(row *rowfile.Row) {
	if _, err := crypto.ParseBlob(row.Blob); s.hasExtract && row.Blob == nil || !s.hasExtract && err == nil {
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

// advise reads the sampled values. It returns nil if it has nothing to say.
func (r plannedRows) advise(c *cobra.Command) (*extractAdvice, error) {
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
	tried := extractSuggestion{Extract: c.Flag("extract").Value.String(), key: r.sample.keys[0]}
	if r.sample.hasExtract {
		advice.Further, err = r.countFurther(r.ctx, values)
	} else if advice.Suggestions = suggest(suggester, r.sample.keys, values); advice.Suggestions != nil {
		tried = advice.Suggestions[0]
	}
	if err != nil || tried.Extract == "" {
		return nil, err
	}
	where, err := suggester.Condition(r.ctx, tried.key)
	planOnly := []string{"extract", "where", "list-bad", "output", "quiet"}
	flags := cli.ChangedFlags(c, func(name string) bool { return !slices.Contains(planOnly, name) })
	flags = append(flags, "--extract", tried.Extract, "--where", where, "--journal", "one-row.journal")
	advice.TryOne = "meridian migrate run " + shellWords(flags...)
	return advice, err
}

// suggest returns the expressions that fit the most values.
func suggest(suggester *table.Suggester, keys []string, values map[string][]byte) []extractSuggestion {
	const maxSuggestions = 5
	byExtract := map[string]extractSuggestion{}
	for _, key := range keys {
		for _, sql := range suggester.Expressions(values[key]) {
			earlier := byExtract[sql]
			byExtract[sql] = extractSuggestion{Extract: sql, Rows: earlier.Rows + 1, key: cmp.Or(earlier.key, key)}
		}
	}
	sorted := slices.SortedFunc(maps.Values(byExtract), func(a, b extractSuggestion) int {
		return cmp.Or(b.Rows-a.Rows, cmp.Compare(a.Extract, b.Extract))
	})
	return sorted[:min(len(sorted), maxSuggestions)]
}

// countFurther counts the values that need the source even without the ciphertext that --extract selects.
func (r plannedRows) countFurther(ctx context.Context, values map[string][]byte) (count int, _ error) {
	var further []*rowfile.Row
	scanner := embedded.NewScanner(func(h crypto.Header) { further = append(further, &rowfile.Row{Blob: h.EmptyBlob()}) })
	for i, key := range r.sample.keys {
		further = nil
		rest := bytes.ReplaceAll(values[key], r.sample.own[i], []byte(" "))
		scanner.ScanValue(rest)
		for _, blob := range table.ForeignBlobs(rest) {
			further = append(further, &rowfile.Row{Blob: blob})
		}
		needed, err := r.transfer.CountNeedSource(ctx, further)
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
	if a.Further > 0 {
		fmt.Fprintf(w, "%d of %d sampled rows hold a further ciphertext that needs the source, and that this run would not "+
			"move. To see its flag, repeat the plan without --extract\n", a.Further, a.Sampled)
	}
	fmt.Fprintln(w, "An application that authenticates its wrapped key, or stores its length, cannot read a moved row.")
	fmt.Fprintln(w, "No check can see that. So move one row, and read it in the application first:")
	fmt.Fprintln(w, " ", cliout.Printable(a.TryOne))
}
