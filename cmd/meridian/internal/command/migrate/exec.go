package migrate

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/program"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// execFlags name a user-supplied program that reads and writes the rows instead of files.
type execFlags struct {
	command        string
	pass           []string // if not nil, the only variables passed besides alwaysPassed
	swap           bool     // write by compare-and-swap
	writersStopped bool     // nothing else writes the rows, so a plain write is safe
	started        atomic.Pointer[program.Exec]
}

func (f *execFlags) addTo(c *cobra.Command) {
	c.Flags().StringVar(
		&f.command, "exec", "",
		"`PROGRAM` that reads and writes the rows, instead of INPUT and --out: a shell command, started once with the "+
			"argument read and once with write",
	)
	c.Flags().StringSliceVar(
		&f.pass, "exec-env", nil,
		"`NAMES` of environment variables to pass to the program besides PATH, HOME and LANG (default: all except "+
			"those with the credentials of either side, or a database URL with a password)",
	)
	cli.AllowEmpty(c, "exec-env") // only the variables in alwaysPassed
}

// addWriteFlagsTo declares the flags that only a run has.
func (f *execFlags) addWriteFlagsTo(c *cobra.Command) {
	c.Flags().BoolVar(
		&f.swap, "exec-swap", false,
		"keep the application's concurrent writes: start the program with swap instead of write, and also send it "+
			"each row's old ciphertext to compare",
	)
	c.Flags().BoolVar(
		&f.writersStopped, "writers-stopped", false,
		"confirm that nothing else writes the rows during the run; required for --exec without --exec-swap",
	)
}

// newStore returns the row store for the program, without starting it, and remembers it for kill. It warns about
// environment variables that are withheld.
func (f *execFlags) newStore(
	c *cobra.Command, p *cliout.Printer, columns rowfile.Columns, sides *regionFlags,
) (*program.Exec, error) {
	env, withheld, err := f.environment(os.Environ(), sides)
	if err != nil {
		return nil, err
	}
	if len(withheld) > 0 && !p.Quiet {
		names := strings.Join(withheld, ",")
		fmt.Fprintln(p.Err, cliout.Printable(fmt.Sprintf(
			"not passing %s to the program because the value contains a secret; choose the variables to pass with "+
				"--exec-env NAME,...",
			names,
		)))
	}
	e := program.New(f.command, env, columns, c.ErrOrStderr())
	f.started.Store(e)
	return e, nil
}

// warnStalled returns a callback that reports a stalled program on standard error, or nil with --quiet.
func warnStalled(p *cliout.Printer) func(program.Stall) {
	if p.Quiet {
		return nil
	}
	return func(s program.Stall) {
		fmt.Fprintln(p.Err, cliout.Printable(fmt.Sprintf(
			"%s has not acknowledged row %d for %s; still waiting", s.Program, s.Row, s.Waited.Round(time.Second),
		)))
	}
}

// kill kills the program, if one was started. It is called when this process exits without waiting.
func (f *execFlags) kill() {
	if e := f.started.Load(); e != nil {
		e.Kill()
	}
}

// given reports whether --exec is set.
func (f *execFlags) given() bool { return f.command != "" }

// check rejects --exec-env and --exec-swap without --exec, and --exec with a flag about the output. fileFlags holds the
// values of those flags.
func (f *execFlags) check(fileFlags ...string) error {
	if !f.given() && f.pass != nil {
		return clierr.UsageError("--exec-env requires --exec")
	}
	if !f.given() && f.swap {
		return clierr.UsageError("--exec-swap requires --exec")
	}
	if f.given() && strings.Join(fileFlags, "") != "" {
		return clierr.UsageError(
			"--exec cannot be combined with --out, --compression or --format: the program " +
				"receives the rows as JSON lines",
		)
	}
	return nil
}

// checkWriters rejects a run whose program could overwrite the application's writes, for which there is no undo file.
func (f *execFlags) checkWriters() error {
	switch {
	case !f.given() && f.writersStopped:
		return clierr.UsageError("--writers-stopped requires --exec")
	case f.given() && !f.swap && !f.writersStopped:
		return clierr.UsageError(
			"--exec can overwrite the changes of other writers and restore deleted rows: pass --exec-swap if the " +
				"program supports it, or stop all other writers and pass --writers-stopped; see " +
				"docs/guides/migrate-tables.md",
		)
	}
	return nil
}
