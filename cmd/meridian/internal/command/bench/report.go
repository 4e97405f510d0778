package bench

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/loadgen"
)

// benchReport is the output of `meridian bench`. Latencies and CPU times are in microseconds.
type benchReport struct {
	Endpoints   []string     `json:"endpoints"`
	Connections int          `json:"connections"`
	Signature   string       `json:"signature"`
	RateWanted  float64      `json:"rate_wanted,omitempty"` // calls a second
	Seconds     float64      `json:"seconds"`               // measured, all runs together
	Calls       int64        `json:"calls"`
	Failed      int64        `json:"failed"`
	Unsent      int64        `json:"unsent"`
	Rate        float64      `json:"rate"` // calls a second that succeeded
	Cases       []caseReport `json:"cases"`

	// The remaining fields are set only with --batch.
	Batch      int         `json:"batch,omitempty"` // items per call
	Items      *itemReport `json:"items,omitempty"`
	CPUPerItem float64     `json:"server_cpu_us_per_item,omitempty"` // absent if the server cannot be measured
}

// caseReport holds the results of one action at one size.
type caseReport struct {
	Action   string           `json:"action"`
	Size     int              `json:"size"` // bytes of plaintext
	Calls    int64            `json:"calls"`
	Failed   int64            `json:"failed"`
	Errors   map[string]int64 `json:"errors"` // by code
	Rate     float64          `json:"rate"`
	P50      float64          `json:"p50_us"`
	P99      float64          `json:"p99_us"`
	P999     float64          `json:"p999_us"`
	Max      float64          `json:"max_us"`
	Baseline *baselineReport  `json:"ceiling,omitempty"`
	Items    *itemReport      `json:"items,omitempty"`

	partialItems int64 // items that succeeded in failed calls
	seconds      float64
	latency      loadgen.Histogram
}

// baselineReport compares the server's CPU time per call with the baseline's. Server, Baseline and Ratio are medians
// over the rounds.
type baselineReport struct {
	Server   float64       `json:"server_cpu_us"`
	Baseline float64       `json:"ceiling_cpu_us"`
	Ratio    float64       `json:"ratio"`
	RatioMin float64       `json:"ratio_min"`
	RatioMax float64       `json:"ratio_max"`
	Rounds   []roundReport `json:"rounds"`
}

// roundReport holds the CPU time per call of the server and of the baseline in one round.
type roundReport struct {
	Server   float64 `json:"server_cpu_us"`
	Baseline float64 `json:"ceiling_cpu_us"`
	Ratio    float64 `json:"ratio"`
}

// Results returns an example of the command's JSON output, keyed by command name, for generating the schema.
func Results() map[string]any { return map[string]any{"bench": benchReport{}} }

func (b *benchRun) newReport() *benchReport {
	r := &benchReport{
		Endpoints:   b.urls,
		Connections: b.connections,
		Signature:   signatureName(b.Target.Signature),
		RateWanted:  b.rate,
		Batch:       b.batch,
	}
	for _, c := range b.cases {
		r.Cases = append(r.Cases, caseReport{Action: c.actionName(), Size: c.size, Errors: map[string]int64{}})
	}
	return r
}

func signatureName(s client.Signature) string {
	switch s {
	case client.V1:
		return "v1"
	case client.V1SHA256:
		return "v1-sha256"
	}
	return "v3"
}

// add adds the result of a run that mixed all cases.
func (r *benchReport) add(result *loadgen.Result) {
	for i := range result.Cases {
		r.Cases[i].add(&result.Cases[i], result.Elapsed)
	}
	r.Seconds += result.Elapsed.Seconds()
	r.Unsent += result.Unsent
}

// addCase adds the result of a run of case i alone.
func (r *benchReport) addCase(i int, result *loadgen.CaseResult, elapsed time.Duration) {
	r.Cases[i].add(result, elapsed)
	r.Seconds += elapsed.Seconds()
}

// add merges the latencies, error counts and duration of one measurement into the report.
func (c *caseReport) add(result *loadgen.CaseResult, elapsed time.Duration) {
	c.latency.Merge(&result.Latency)
	for code, n := range result.Errors {
		c.Errors[code] += n
	}
	c.partialItems += result.PartialItems
	c.seconds += elapsed.Seconds()
}

func (c *caseReport) addRound(pair roundReport) {
	if c.Baseline == nil {
		c.Baseline = &baselineReport{}
	}
	c.Baseline.Rounds = append(c.Baseline.Rounds, pair)
}

// finish computes the totals, rates and percentiles. Call it once, after all results are added.
func (r *benchReport) finish() {
	succeeded := int64(0)
	for i := range r.Cases {
		c := &r.Cases[i]
		c.finish()
		r.Calls += c.Calls
		r.Failed += c.Failed
		succeeded += c.Calls - c.Failed
	}
	if r.Seconds > 0 {
		r.Rate = float64(succeeded) / r.Seconds
	}
}

// finish computes the totals, the rate of successful calls, the latency quantiles and the baseline's summary. Call it
// only once, because it adds the errors to Failed.
func (c *caseReport) finish() {
	ok := int64(c.latency.Count())
	for _, n := range c.Errors {
		c.Failed += n
	}
	c.Calls = ok + c.Failed
	if c.seconds > 0 {
		c.Rate = float64(ok) / c.seconds
	}
	c.P50 = microseconds(c.latency.Quantile(0.5))
	c.P99 = microseconds(c.latency.Quantile(0.99))
	c.P999 = microseconds(c.latency.Quantile(0.999))
	c.Max = microseconds(c.latency.Max())
	if c.Baseline != nil {
		c.Baseline.finish()
	}
}

// finish computes the medians over all rounds, and the lowest and highest ratio. It needs at least one round.
func (c *baselineReport) finish() {
	column := func(f func(roundReport) float64) []float64 {
		var all []float64
		for _, r := range c.Rounds {
			all = append(all, f(r))
		}
		slices.Sort(all)
		return all
	}
	ratios := column(func(r roundReport) float64 { return r.Ratio })
	c.Ratio = median(ratios)
	c.RatioMin = ratios[0]
	c.RatioMax = ratios[len(ratios)-1]
	c.Server = median(column(func(r roundReport) float64 { return r.Server }))
	c.Baseline = median(column(func(r roundReport) float64 { return r.Baseline }))
}

// median returns the median of a sorted, non-empty slice.
func median(sorted []float64) float64 {
	n := len(sorted)
	if n%2 == 1 {
		return sorted[n/2]
	}
	return (sorted[n/2-1] + sorted[n/2]) / 2
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// tableWriter returns a function that prints the report as a table.
func (r *benchReport) tableWriter(s *cli.Session) func(io.Writer) {
	return func(w io.Writer) {
		header := []string{"ACTION", "SIZE", "CALLS", "RATE/s", "P50 ms", "P99 ms", "P99.9 ms", "MAX ms", "FAILED"}
		compared := slices.ContainsFunc(r.Cases, func(c caseReport) bool { return c.Baseline != nil })
		if compared {
			header = append(header, "CPU µs", "CEILING µs", "RATIO", "RANGE")
		}
		if r.Batch > 0 {
			header = append(header, "ITEMS/s", "FAILED ITEMS")
		}
		var cells [][]string
		var failures []string
		for _, c := range r.Cases {
			row := []string{
				c.Action, strconv.Itoa(c.Size), cliout.FormatNumber(uint64(c.Calls)), cliout.FormatNumber(uint64(c.Rate + 0.5)),
				inMilliseconds(c.P50), inMilliseconds(c.P99), inMilliseconds(c.P999), inMilliseconds(c.Max),
				strconv.FormatInt(c.Failed, 10),
			}
			if x := c.Baseline; x != nil {
				row = append(row, fmt.Sprintf("%.1f", x.Server), fmt.Sprintf("%.1f", x.Baseline),
					fmt.Sprintf("%.2f", x.Ratio), fmt.Sprintf("%.2f–%.2f", x.RatioMin, x.RatioMax))
			}
			if c.Items != nil {
				row = append(row, cliout.FormatNumber(uint64(c.Items.Rate+0.5)), strconv.FormatInt(c.Items.Failed, 10))
			}
			cells = append(cells, row)
			for _, code := range slices.Sorted(maps.Keys(c.Errors)) {
				failures = append(failures, fmt.Sprintf("%s: %d × %s", c.Action, c.Errors[code], code))
			}
		}
		s.Table(w, header, cells)
		if s.Quiet {
			return
		}
		fmt.Fprintf(w, "\n%s, %d connections, signature %s, %.1f s measured",
			strings.Join(r.Endpoints, ", "), r.Connections, r.Signature, r.Seconds)
		if r.RateWanted > 0 {
			fmt.Fprintf(w, ", target rate %g/s, latency from the scheduled start", r.RateWanted)
		}
		fmt.Fprintln(w)
		if r.Items != nil {
			fmt.Fprintf(w, "batches of %d: %s items/s", r.Batch, cliout.FormatNumber(uint64(r.Items.Rate+0.5)))
			if r.CPUPerItem > 0 {
				fmt.Fprintf(w, ", %.2f µs of server CPU per item", r.CPUPerItem)
			}
			fmt.Fprintln(w)
		}
		for _, text := range failures {
			fmt.Fprintln(w, "! "+cliout.Printable(text))
		}
	}
}

func inMilliseconds(us float64) string { return strconv.FormatFloat(us/1000, 'f', 2, 64) }
