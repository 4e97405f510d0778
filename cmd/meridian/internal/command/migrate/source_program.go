package migrate

import (
	"context"
	"errors"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/program"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// programSource is the program of --exec.
type programSource struct {
	sourceDefaults
	flags   *execFlags
	rows    *rowFlags
	running *program.Exec // the store of the run; nil before configure
}

func (s *programSource) name() string { return "exec " + s.flags.command }

func (s *programSource) checkNoJournal() error {
	return clierr.UsageError("--exec requires --journal FILE, because there is no output file to name the journal after")
}

func (s *programSource) read(
	ctx context.Context, p *cliout.Printer, sides *regionFlags,
) (rows rowfile.Format, end func() error, err error) {
	var e *program.Exec
	if s.running != nil { // a new store would take the place of the run's program
		e = s.running.Again()
	} else {
		e, err = s.flags.newStore(s.rows.command, p, s.rows.columns, sides)
	}
	if err != nil {
		return nil, nil, err
	}
	rows, err = e.Rows(ctx)
	return rows, e.Close, err
}

// configure prepares the program. The store sets f.read when it starts the program.
func (s *programSource) configure(p *cliout.Printer, f *runFlags, _ *rowInput, cfg *migrate.Config) error {
	f.recordInput(&cfg.Header, s.name())
	e, err := s.flags.newStore(f.command, p, f.columns, &f.method.regions)
	if err != nil {
		return err
	}
	e.OnStall = warnStalled(p)
	e.WrapRows = func(rows rowfile.Format) rowfile.Format {
		f.read = f.unique(rows, cfg.Shard)
		return f.read
	}
	if s.flags.swap {
		e.Swap = &program.Swap{Method: cfg.Method, Rules: cfg.Rules}
	}
	s.running = e
	cfg.Store = e
	return nil
}

// finishRun has the program print its rows once more, and counts those that still need the source. The count
// does not decide the exit code, because a program may write the moved rows to another place than it reads from.
func (s *programSource) finishRun(ctx context.Context, p *cliout.Printer, f *runFlags, cfg migrate.Config) {
	e := s.running.Again()
	rows, err := e.Rows(ctx)
	var check migrate.Check
	if err == nil {
		check.NeedSource, err = cfg.CountNeedSource.CountAll(ctx, rows.Next, cfg.Shard)
	}
	if err := errors.Join(err, e.Close()); err != nil {
		p.WarnAlways("The rows that still need the source were not counted: %v", err)
		return
	}
	f.checked = &check
}

// pairs is never called: verify has no --exec, and compares the files that the program has printed.
func (s *programSource) pairs(context.Context, *cliout.Printer, *verifyFlags) (migrate.Pairs, func(), error) {
	return nil, nil, errors.ErrUnsupported
}
