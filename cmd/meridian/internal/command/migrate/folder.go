package migrate

import (
	"errors"
	"os"
	"path"
	"path/filepath"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/report"
	"meridian/cluster/migrate/rowdir"
	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
)

// folderFlags say which files hold a data key each.
type folderFlags struct {
	dir, glob string
	context   []string
	key       string
}

func (f *folderFlags) addTo(c *cobra.Command) {
	f.addContextTo(c)
	c.Flags().StringVar(&f.key, "to-key", "", "`KEY` of the destination for all files of --dir (default: as --map says)")
}

// addContextTo declares the flags of verbs that open the files, and seal nothing.
func (f *folderFlags) addContextTo(c *cobra.Command) {
	f.addDirTo(c)
	c.Flags().StringArrayVar(&f.context, "context", nil, "`NAME=VALUE` of the encryption context of files of --dir that have no FILE.context beside them")
}

// addDirTo declares the flags that say which files.
func (f *folderFlags) addDirTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.dir, "dir", "", "`DIR` of files that hold one ciphertext each, in it and below it")
	fl.StringVar(&f.glob, "glob", "", "`PATTERN` of their names, or with a slash of their paths below DIR")
}

// given says that the rows are files of a folder.
func (f *folderFlags) given() bool { return f.dir != "" }

// withoutDir refuses flags that say nothing without a folder.
func withoutDir(c *cobra.Command) error {
	for _, name := range []string{"glob", "context", "to-key"} {
		if c.Flags().Changed(name) {
			return cli.UsageError("--%s: say which folder with --dir", name)
		}
	}
	return nil
}

// check refuses what does not go with a folder, or is not there.
func (f *folderFlags) check(c *cobra.Command) error {
	for _, name := range []string{"format", "compression", "compare-ids", "col-ciphertext", "col-id", "col-context", "col-to", "col-context-to", "map-context"} {
		if flag := c.Flags().Lookup(name); flag != nil && flag.Changed {
			return cli.UsageError("--%s is for files of rows; those of --dir hold one ciphertext each, and keep their contexts", name)
		}
	}
	return f.checkDir()
}

// checkDir refuses a folder that is not there, and a pattern that is none.
func (f *folderFlags) checkDir() error {
	if info, err := os.Stat(f.dir); err != nil {
		return cli.UsageError("--dir: %w", err)
	} else if !info.IsDir() {
		return cli.UsageError("--dir: %s is no folder", f.dir)
	}
	if f.glob == "" {
		return cli.UsageError("--glob PATTERN says which files of --dir, such as '*.dek'")
	}
	if _, err := path.Match(f.glob, ""); err != nil {
		return cli.UsageError("--glob %q: %w", f.glob, err)
	}
	f.dir = filepath.Clean(f.dir) // DIR/ and DIR are one folder, and one run
	return nil
}

// config is the folder of a run.
func (f *folderFlags) config(out, journalPath string) (rowdir.Config, error) {
	cfg := rowdir.Config{Dir: f.dir, Glob: f.glob, Out: out, Journal: journalPath, Input: f.dir, To: f.key}
	params := map[string]string{}
	if err := cli.AddContext(params, "context", f.context); err != nil {
		return cfg, err
	}
	var err error
	cfg.Context, err = crypto.ParseContext([]byte(params["context"]))
	if err != nil {
		return cfg, cli.UsageError("--context: %w", err)
	}
	return cfg, nil
}

// Options of a journal's header that tell of a folder.
const (
	globOption    = "glob"
	contextOption = "context"
)

// options are what a journal's header says of the folder.
func (f *folderFlags) options() map[string]string {
	return map[string]string{globOption: f.glob, contextOption: hiddenValues(f.context), "key": f.key}
}

// openFolder opens a folder for who makes no run over it.
func openFolder(cfg rowdir.Config) (*rowdir.Folder, error) {
	files := rowdir.New(cfg)
	return files, files.Open()
}

// count adds the files to a census.
func (f *folderFlags) count(c *cobra.Command, census *report.Census) error {
	ctx, stop := cli.Interruptible(c.Context())
	defer stop()
	files, err := openFolder(rowdir.Config{Dir: f.dir, Glob: f.glob})
	if err != nil {
		return cli.UsageError("--dir: %w", err)
	}
	if err := errors.Join(census.Add(files.Rows(ctx)), files.Close()); err != nil {
		return cli.FailAfter(err, "%s: ", f.dir)
	}
	return nil
}
