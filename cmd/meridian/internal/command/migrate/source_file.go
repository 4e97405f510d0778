package migrate

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// fileSource is a file of rows, or standard input.
type fileSource struct {
	sourceDefaults
	flags *rowFlags
	path  string
}

func (s *fileSource) name() string                 { return s.path }
func (s *fileSource) checkPaths(f *runFlags) error { return f.checkFiles(s.path) }

func (s *fileSource) openInput(ctx context.Context) (*rowInput, error) {
	return openInput(ctx, s.flags.command, s.path)
}

func (s *fileSource) read(ctx context.Context, _ *cliout.Printer, _ *regionFlags) (rowfile.Format, func() error, error) {
	input, err := s.openInput(ctx)
	if err != nil {
		return nil, nil, err
	}
	rows, err := s.flags.rows(s.path, input)
	if err != nil {
		_ = input.Close() // opened read-only
		return nil, nil, openError(ctx, "input", err)
	}
	return rows, input.Close, nil
}

// configure makes the run write to a file or to standard output. The store sets f.read when it opens the input.
func (s *fileSource) configure(_ *cliout.Printer, f *runFlags, input *rowInput, cfg *migrate.Config) error {
	f.recordInput(&cfg.Header, s.path)
	format := func(r io.Reader) (rowfile.Format, error) {
		rows, err := f.parse(s.path, r)
		if err != nil {
			return nil, err
		}
		f.read = f.unique(rows, cfg.Shard)
		return f.read, nil
	}
	text := rowfile.Decompress(input, s.path)
	files := migrate.NewFiles(text, f.out, format)
	if f.toStdout() {
		files = migrate.NewStream(text, cliout.JSONOnTerminal(f.command.OutOrStdout()), format)
	}
	if f.compression != "" {
		files.Compression = rowfile.Compression(f.compression)
	}
	cfg.Store = files
	return nil
}

// pairs compares the file with --out. It also sets f.before.
func (s *fileSource) pairs(ctx context.Context, _ *cliout.Printer, f *verifyFlags) (migrate.Pairs, func(), error) {
	if err := s.applyJournal(f); err != nil {
		return nil, nil, err
	}
	shard, err := f.parseShard()
	if err != nil {
		return nil, nil, err
	}
	before, err := s.openInput(ctx)
	if err != nil {
		return nil, nil, err
	}
	f.before = before
	after, err := openRowFile(ctx, f.out)
	if err != nil {
		_ = before.Close() // opened read-only
		return nil, nil, openError(ctx, "output", err)
	}
	end := func() { _, _ = before.Close(), after.Close() } // opened read-only
	old, err := f.rows(s.path, before)
	if err != nil {
		end()
		return nil, nil, openError(ctx, "input", err)
	}
	outputName := f.out
	if f.compression != "" { // --compression overrode the extension, so detect it from the content
		outputName = ""
	}
	moved, err := f.parse(s.path, rowfile.Decompress(after, outputName))
	if err != nil {
		end()
		return nil, nil, openError(ctx, "output", err)
	}
	old = shard.Rows(old)
	if f.hasAllShards {
		moved = shard.Rows(moved)
	}
	if f.unordered {
		return migrate.PairNumbered(old, moved), end, nil
	}
	return migrate.PairFormats(old, moved), end, nil
}

// applyJournal takes the settings of a run from its journal. A missing journal is an error only if --journal names it.
func (s *fileSource) applyJournal(f *verifyFlags) error {
	header, history, err := journal.Read(f.journalPath())
	switch {
	case errors.Is(err, fs.ErrNotExist) && f.journal == "":
		return nil // the output may have come from another machine
	case err != nil:
		return journalError(f.journalPath(), err)
	}
	f.recorded = new(history.Last())
	if f.shard == "" {
		f.shard = header.Options[journal.OptionShard]
	}
	f.hasAllShards = header.Output == ""
	f.rowFlags.applyHeader(f.command, s.path, header)
	f.compression = header.Options["compression"]
	if header.Options["unordered"] != "" {
		f.unordered = true
		f.columns.Numbered = true
	}
	return nil
}
