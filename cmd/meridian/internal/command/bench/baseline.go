package bench

import (
	"bufio"
	"context"
	"crypto/fips140"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/baseline"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/crypto"
)

// newBaselineServerCommand returns the hidden subcommand that loadgen.StartBaseline runs.
func newBaselineServerCommand() *cobra.Command {
	return &cobra.Command{
		Use:    loadgen.BaselineCommand,
		Hidden: true,
		Args:   cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return serveBaseline(c.InOrStdin(), c.OutOrStdout())
		},
	}
}

// serveBaseline reads an access key from in, serves the baseline handler on a loopback port, writes the address to out,
// and returns when in reaches EOF.
func serveBaseline(in io.Reader, out io.Writer) error {
	if fips140.Enforced() {
		return clierr.UsageError("the baseline server verifies an HMAC-SHA1, which GODEBUG=fips140=only forbids")
	}
	lines := bufio.NewReader(in)
	line, err := lines.ReadSlice('\n')
	if err != nil {
		return clierr.UsageError("this subcommand is only for internal use by meridian bench --ceiling")
	}
	var key loadgen.BaselineKey
	if err := json.Unmarshal(line, &key); err != nil {
		return clierr.UsageError("this subcommand is only for internal use by meridian bench --ceiling")
	}
	signal.Ignore(os.Interrupt)                  // the parent handles Ctrl-C and then closes stdin
	process.TuneMemory(config.Defaults().Memory) // like the real server, so that only the work differs
	h, err := baseline.New(key.ID, crypto.Secret(key.Secret))
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       15 * time.Second,
		IdleTimeout:       60 * time.Second,
	}
	serveErr := make(chan error, 1)
	go func() { serveErr <- server.Serve(l) }()
	fmt.Fprintln(out, l.Addr())
	_, _ = io.Copy(io.Discard, lines) // blocks until the parent closes stdin or exits
	_ = server.Close()                // an error from closing the listener no longer matters
	if err := <-serveErr; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// sumCPU returns the total CPU time that the processes have used, as measured by loadgen.ProcessCPUTime. It fails if
// one of the processes is not running or cannot be measured.
func sumCPU(pids []int) (total time.Duration, err error) {
	for _, pid := range pids {
		d, err := loadgen.ProcessCPUTime(pid)
		if errors.Is(err, fs.ErrNotExist) {
			return 0, clierr.Fail(clierr.ExitUnavailable,
				fmt.Errorf("cannot measure the CPU time of process %d: it is not running", pid))
		}
		if err != nil {
			return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
		}
		total += d
	}
	return total, nil
}

// defaultBaselineSize is the plaintext size sent to the baseline for a case that has no plaintext.
const defaultBaselineSize = 32

// runRounds implements --ceiling. In every round it measures each case against both the server and the baseline. If ctx
// is done, it finishes the report with the results so far and does not count that as an error.
func (b *benchRun) runRounds(ctx context.Context, report *benchReport) (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	base, err := loadgen.StartBaseline(self)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, base.Close()) }()
	bar := b.startBar("rounds", 0, int64(b.rounds*len(b.cases)*2), nil)
	defer bar.stop()
	for round := range b.rounds {
		for i := range b.cases {
			if ctx.Err() != nil {
				break
			}
			pair, err := b.runRoundPair(ctx, i, round, base, report, bar)
			if err != nil {
				return err
			}
			if pair != nil {
				report.Cases[i].addRound(*pair)
			}
		}
	}
	report.finish()
	return nil
}

// runRoundPair measures case i on the server, and Encrypt of the same size on the baseline. The order alternates from
// round to round. It adds the server's calls to report, and the caller adds the returned pair. It returns nil and no
// error if it was interrupted.
func (b *benchRun) runRoundPair(
	ctx context.Context, i, round int, base *loadgen.Baseline, report *benchReport, bar *progressBar,
) (*roundReport, error) {
	c := &b.cases[i]
	size := c.size
	if size == 0 {
		size = defaultBaselineSize
	}
	var pair roundReport
	steps := []func() error{
		func() error {
			cfg := loadgen.Config{Endpoints: b.endpoints, Cases: []loadgen.Case{{Signers: b.signers(c), Weight: 1}}}
			result, used, err := b.runRound(ctx, cfg, b.serverPIDs)
			if err != nil {
				return err
			}
			report.addCase(i, &result.Cases[0], result.Elapsed)
			pair.Server = result.CPUPerCall(used)
			return nil
		},
		func() error {
			cfg := loadgen.Config{
				Endpoints: []loadgen.Endpoint{{Address: base.Host}},
				Cases:     []loadgen.Case{{Signers: []*loadgen.Signer{base.Signer(size)}, Weight: 1}},
			}
			result, used, err := b.runRound(ctx, cfg, []int{base.PID()})
			if err == nil && result.Cases[0].Failed() > 0 {
				err = fmt.Errorf("the baseline server rejected %d calls: %v",
					result.Cases[0].Failed(), result.Cases[0].Errors)
			}
			if err != nil {
				return err
			}
			pair.Baseline = result.CPUPerCall(used)
			return nil
		},
	}
	if round%2 == 1 {
		steps[0], steps[1] = steps[1], steps[0]
	}
	for _, step := range steps {
		err := step()
		if ctx.Err() != nil {
			return nil, nil
		}
		if err != nil {
			return nil, b.loadError(err)
		}
		bar.step()
	}
	if pair.Baseline > 0 {
		pair.Ratio = pair.Server / pair.Baseline
	}
	return &pair, nil
}

// runRound warms up and then generates load for one round. It also returns the CPU time that the processes in pids used
// during the round.
func (b *benchRun) runRound(
	ctx context.Context, cfg loadgen.Config, pids []int,
) (*loadgen.Result, time.Duration, error) {
	cfg.Connections = b.connections
	cfg.Duration = b.duration
	cfg.Count = b.count
	cfg.Timeout = b.Target.Timeout
	if err := warmUpAndPresign(ctx, cfg); err != nil {
		return nil, 0, err
	}
	before, err := sumCPU(pids)
	if err != nil {
		return nil, 0, err
	}
	var done atomic.Int64
	cfg.Done = &done
	result, err := loadgen.Run(ctx, cfg)
	if err != nil {
		return nil, 0, err
	}
	after, err := sumCPU(pids)
	return result, after - before, err
}
