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
	"meridian/crypto"
)

// execFlag names the program of the user's that reads and writes the rows, in the place of files.
type execFlag struct {
	command string
	pass    []string // names of variables, if only these are passed
	started atomic.Pointer[program.Exec]
}

func (f *execFlag) addTo(c *cobra.Command) {
	c.Flags().StringVar(&f.command, "exec", "", "`PROGRAM` that reads and writes the rows, in the place of INPUT and --out: a command line of the shell, started with read and with write")
	c.Flags().StringSliceVar(&f.pass, "exec-env", nil, "`NAMES` of variables that the program gets besides PATH, HOME and LANG (default: all but those that hold the secret of an access key, or the URL of a database with its password)")
}

// medium is where the program has its rows.
func (f *execFlag) medium(c *cobra.Command, p *cli.Printer, columns rowfile.Columns, secrets []crypto.Secret) (*program.Exec, error) {
	env, withheld, err := f.environment(os.Environ(), secrets)
	if err != nil {
		return nil, err
	}
	if len(withheld) > 0 && !p.Quiet {
		names := strings.Join(withheld, ",")
		fmt.Fprintln(p.Err, cli.Printable(fmt.Sprintf("the program does not get %s, which holds a secret; --exec-env NAME,... names the variables that it gets instead", names)))
	}
	e := program.New(f.command, env, columns, c.ErrOrStderr())
	f.started.Store(e)
	return e, nil
}

// tellOfProgram says on standard error that a program does not answer.
func tellOfProgram(p *cli.Printer) func(program.Stall) {
	if p.Quiet {
		return nil
	}
	return func(s program.Stall) {
		fmt.Fprintln(p.Err, cli.Printable(fmt.Sprintf("%s has not answered for row %d for %s, and is waited for", s.Program, s.Row, s.Waited.Round(time.Second))))
	}
}

// kill ends what was started, for a process that ends without waiting for it.
func (f *execFlag) kill() {
	if e := f.started.Load(); e != nil {
		e.Kill()
	}
}

// given says that the rows are a program's.
func (f *execFlag) given() bool { return f.command != "" }

// check refuses what does not go with a program: where its rows would go, and in which form.
func (f *execFlag) check(forms ...string) error {
	if !f.given() && f.pass != nil {
		return cli.UsageError("--exec-env: say which program with --exec")
	}
	if f.given() && strings.Join(forms, "") != "" {
		return cli.UsageError("--exec: the program gets the rows, as JSON lines; leave out --out, --compression and --format")
	}
	return nil
}
