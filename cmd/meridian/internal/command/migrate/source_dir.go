package migrate

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// dirSource is the directory of --dir.
type dirSource struct {
	sourceDefaults
	flags *dirFlags
}

func (s *dirSource) name() string               { return s.flags.dir }
func (s *dirSource) mayNameKeys() bool          { return s.flags.key != "" }
func (s *dirSource) hasUndoLog(out string) bool { return out == "" }

func (s *dirSource) read(ctx context.Context, _ *cliout.Printer, _ *regionFlags) (rowfile.Format, func() error, error) {
	cfg, err := s.flags.config("", "")
	if err != nil {
		return nil, nil, err
	}
	dir, err := openDir(cfg)
	if err != nil {
		return nil, nil, clierr.UsageError("--dir: %w", err)
	}
	return dir.Rows(ctx), dir.Close, nil
}

func (s *dirSource) findOmissions(ctx context.Context, p *cliout.Printer) (rowdir.Omissions, error) {
	f := s.flags
	omitted, err := rowdir.FindOmissions(ctx, rowdir.Config{Dir: f.dir, Glob: f.glob, LegacyGlob: f.legacyGlob})
	f.warnOfOmissions(p, omitted)
	return omitted, err
}

// checkOutput cleans --out, and places the journal next to the directory that the run writes, unless --journal is set.
func (s *dirSource) checkOutput(f *resultFlags) error {
	if f.toStdout() {
		return clierr.UsageError(
			"--out - cannot be combined with --dir; pass a directory, or omit --out to replace the files in place",
		)
	}
	if f.out != "" {
		f.out = filepath.Clean(f.out)
	}
	if f.journal != "" {
		return nil
	}
	abs, err := filepath.Abs(cmp.Or(f.out, s.flags.dir))
	if err != nil {
		return err
	}
	if filepath.Dir(abs) == abs {
		return clierr.UsageError("--journal FILE is required: the journal cannot be stored next to %s", abs)
	}
	f.journal = abs + ".journal"
	return nil
}

func (s *dirSource) checkPaths(f *runFlags) error {
	return cmp.Or(f.checkNames(s.flags.dir), checkWritable(f.records()), f.checkDirs(f.records()))
}

func (s *dirSource) beginRun(_ context.Context, p *cliout.Printer, f *runFlags) (func(), error) {
	if !f.restart {
		s.flags.keepMeaningOfGlob(p, f.journalPath())
	}
	return func() {}, nil
}

func (s *dirSource) configure(p *cliout.Printer, f *runFlags, _ *rowInput, cfg *migrate.Config) error {
	f.recordInput(&cfg.Header, s.flags.dir)
	maps.Copy(cfg.Header.Options, s.flags.options())
	dir, err := s.flags.config(f.out, f.journal)
	if err != nil {
		return err
	}
	dir.Shared = cfg.Shard.Count > 1
	dir.Warn = func(err error) { p.WarnAlways("%v", err) }
	cfg.Store = rowdir.New(dir)
	return nil
}
