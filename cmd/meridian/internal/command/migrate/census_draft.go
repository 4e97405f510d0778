package migrate

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/places"
)

// startDraft makes the census of a database collect a file of places. The caller then calls write.
func (f *tableFlags) startDraft(ctx context.Context, p *cliout.Printer, path string) (write func() error, _ error) {
	if !f.isWholeDatabase() || path == stdStream {
		return nil, clierr.UsageError("--out needs a new FILE and the census of a whole database: pass --db, and no --table")
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return nil, clierr.UsageError("--out: %s exists, and its contexts would be lost; choose another name", path)
	}
	draft := &places.Draft{NewSuggester: func(spec table.Spec) (*table.Suggester, error) {
		flags := f.withSpec(spec)
		t, err := flags.open(ctx, p)
		if err != nil {
			return nil, err
		}
		defer t.Close() // the expressions need no connection
		return t.NewSuggester(ctx)
	}}
	f.onBlobs = draft.Add
	return func() error {
		text, err := draft.Text(f.exclude)
		if err != nil {
			return err
		}
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
		if err != nil {
			return err
		}
		_, err = file.Write(text)
		return errors.Join(err, file.Close())
	}, checkWritable([]namedFile{{"--out", path}})
}
