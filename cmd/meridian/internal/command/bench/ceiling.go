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
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/crypto"
)

// newBenchCeilingCommand runs the ceiling server for a bench.Ceiling.
func newBenchCeilingCommand() *cobra.Command {
	return &cobra.Command{
		Use:    loadgen.CeilingVerb,
		Hidden: true,
		Args:   cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return serveCeiling(c.InOrStdin(), c.OutOrStdout())
		},
	}
}

func serveCeiling(in io.Reader, out io.Writer) error {
	if fips140.Enforced() {
		return cli.UsageError("the ceiling server checks one HMAC-SHA1, which GODEBUG=fips140=only forbids")
	}
	lines := bufio.NewReader(in)
	line, err := lines.ReadSlice('\n')
	if err != nil {
		return cli.UsageError("this verb is for meridian bench --ceiling alone")
	}
	var key loadgen.CeilingKey
	if err := json.Unmarshal(line, &key); err != nil {
		return cli.UsageError("this verb is for meridian bench --ceiling alone")
	}
	signal.Ignore(os.Interrupt)              // a terminal's Ctrl-C is for whoever started it, and stdin ends then
	cli.TuneMemory(config.Defaults().Memory) // as the server's, so that the ratio is of the work alone
	h, err := baseline.New(key.ID, crypto.Secret(key.Secret))
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: h, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 15 * time.Second, IdleTimeout: 60 * time.Second}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	fmt.Fprintln(out, l.Addr())
	_, _ = io.Copy(io.Discard, lines) // until whoever started it is gone
	_ = server.Close()                // its error would be the listener's, and that is going anyway
	if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// sumCPU is the CPU time that all these processes have used.
func sumCPU(pids []int) (total time.Duration, err error) {
	for _, pid := range pids {
		d, err := loadgen.CPU(pid)
		if errors.Is(err, fs.ErrNotExist) {
			return 0, cli.Fail(cli.ExitUnavailable, fmt.Errorf("process %d, whose CPU time is to be measured, is gone", pid))
		}
		if err != nil {
			return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
		}
		total += d
	}
	return total, nil
}

// plainSize is what the ceiling seals for a case without a plaintext.
const plainSize = 32

// runRounds alternates rounds of each case with rounds of the ceiling, in turning
// order.
func (b *benchRun) runRounds(ctx context.Context, report *benchReport) (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	least, err := loadgen.StartCeiling(self)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, least.Close()) }()
	bar := b.startBar("rounds", 0, int64(b.rounds*len(b.cases)*2), nil)
	defer bar.stop()
	for round := range b.rounds {
		for i := range b.cases {
			if ctx.Err() != nil {
				break
			}
			pair, err := b.roundPair(ctx, i, round, least, report, bar)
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

// roundPair measures one case and the ceiling at its size, one behind the other.
// It is nil if it was interrupted.
func (b *benchRun) roundPair(ctx context.Context, i, round int, least *loadgen.Ceiling, report *benchReport, bar *benchBar) (*roundReport, error) {
	c := &b.cases[i]
	size := c.size
	if size == 0 {
		size = plainSize
	}
	var pair roundReport
	steps := []func() error{
		func() error {
			cfg := loadgen.Config{Endpoints: b.endpoints, Cases: []loadgen.Case{{Signers: b.signers(c), Weight: 1}}}
			result, used, err := b.round(ctx, cfg, b.servers)
			if err != nil {
				return err
			}
			report.addCase(i, &result.Cases[0], result.Elapsed)
			pair.Server = result.PerCall(used)
			return nil
		},
		func() error {
			cfg := loadgen.Config{Endpoints: []loadgen.Endpoint{{Address: least.Host}}, Cases: []loadgen.Case{{Signers: []*loadgen.Signer{least.Signer(size)}, Weight: 1}}}
			result, used, err := b.round(ctx, cfg, []int{least.PID()})
			if err == nil && result.Cases[0].Failed() > 0 {
				err = fmt.Errorf("the ceiling server refused %d calls: %v", result.Cases[0].Failed(), result.Cases[0].Errors)
			}
			if err != nil {
				return err
			}
			pair.Ceiling = result.PerCall(used)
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
	if pair.Ceiling > 0 {
		pair.Ratio = pair.Server / pair.Ceiling
	}
	return &pair, nil
}

// round loads for one round, after warming up, and returns the CPU time that the
// processes used meanwhile.
func (b *benchRun) round(ctx context.Context, cfg loadgen.Config, pids []int) (*loadgen.Result, time.Duration, error) {
	cfg.Connections = b.connections
	cfg.Duration = b.duration
	cfg.Count = b.count
	cfg.Timeout = b.Target.Timeout
	if err := signAhead(ctx, cfg); err != nil {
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
