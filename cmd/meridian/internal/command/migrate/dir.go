package migrate

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowdir"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
)

// dirFlags select the files of a directory that each hold one data key.
type dirFlags struct {
	dir, glob   string
	context     []string
	key         string
	keepModTime bool
	legacyGlob  bool // see [rowdir.Config]
}

func (f *dirFlags) addTo(c *cobra.Command) {
	f.addContextTo(c)
	c.Flags().StringVar(
		&f.key, "to-key", "", "destination `KEY` for all files in --dir (default: chosen by --map)",
	)
}

// addContextTo declares the flags for commands that decrypt the files but need no target key.
func (f *dirFlags) addContextTo(c *cobra.Command) {
	f.addDirTo(c)
	c.Flags().StringArrayVar(
		&f.context, "context", nil,
		"`NAME=VALUE` of the encryption context, for all rows of a table or for files in --dir without FILE.context",
	)
}

// addDirTo declares the flags that select the files.
func (f *dirFlags) addDirTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.dir, "dir", "", "`DIR` to search recursively for files with ciphertexts")
	fl.StringVar(
		&f.glob, "glob", "",
		"`PATTERN` that file names must match; with a slash, it matches paths relative to DIR, and ** matches any depth",
	)
	cli.OnlyOnce(c, "dir", "glob")
}

// given reports whether --dir is set.
func (f *dirFlags) given() bool { return f.dir != "" }

// checkNoDirFlags rejects the flags that require --dir. A table takes --context too.
func checkNoDirFlags(c *cobra.Command) error {
	for _, name := range []string{"glob", "to-key", "keep-mtime"} {
		if c.Flags().Changed(name) {
			return clierr.UsageError("--%s requires --dir", name)
		}
	}
	if c.Flags().Changed("context") && !c.Flags().Changed("db") {
		return clierr.UsageError("--context requires --dir or --db")
	}
	return nil
}

// check rejects the flags that do not apply to a directory, and then calls checkDir.
func (f *dirFlags) check(c *cobra.Command) error {
	fileFlags := []string{
		"format", "compression", "compare-ids", "col-ciphertext", "col-id", "col-context", "col-to", "col-context-to",
		"col-source-key", "col-associated-data", "map-context",
	}
	for _, name := range fileFlags {
		if flag := c.Flags().Lookup(name); flag != nil && flag.Changed {
			return clierr.UsageError(
				"--%s applies only to files of rows; the files in --dir hold one ciphertext each and keep "+
					"their encryption contexts", name,
			)
		}
	}
	return f.checkDir()
}

// checkDir checks that the directory exists and that the pattern is valid. It also cleans the path in f.dir.
func (f *dirFlags) checkDir() error {
	if info, err := os.Stat(f.dir); err != nil {
		return clierr.UsageError("--dir: %w", err)
	} else if !info.IsDir() {
		return clierr.UsageError("--dir: %s is not a directory", f.dir)
	}
	if f.glob == "" {
		return clierr.UsageError("--dir requires --glob PATTERN to select the files, such as '*.dek'")
	}
	if _, err := path.Match(f.glob, ""); err != nil {
		return clierr.UsageError("--glob %q: %w", f.glob, err)
	}
	f.dir = filepath.Clean(f.dir) // DIR/ and DIR must identify the same run
	return nil
}

// config returns the directory's configuration for a run with the given output and journal.
func (f *dirFlags) config(out, journalPath string) (rowdir.Config, error) {
	cfg := rowdir.Config{
		Dir: f.dir, Glob: f.glob, LegacyGlob: f.legacyGlob, Out: out, Journal: journalPath, Input: f.dir, To: f.key,
		KeepModTime: f.keepModTime,
	}
	var err error
	cfg.Context, err = cli.ParseContext(f.context)
	return cfg, err
}

// options returns the journal header's options for the directory.
func (f *dirFlags) options() map[string]string {
	options := map[string]string{
		journal.OptionGlob: f.glob, journal.OptionContext: journal.RedactValues(f.context), "key": f.key,
	}
	if rowdir.IsExtended(f.glob) && !f.legacyGlob {
		options[optionGlobSyntax] = "extended"
	}
	return options
}

// optionGlobSyntax is the header option that marks a run whose pattern has the meaning of [rowdir.IsExtended].
const optionGlobSyntax = "glob syntax"

// keepMeaningOfGlob gives the pattern the meaning that it had in the run of an existing journal.
func (f *dirFlags) keepMeaningOfGlob(p *cliout.Printer, journalPath string) {
	if !rowdir.IsExtended(f.glob) {
		return
	}
	h, _, err := journal.Read(journalPath) // the command reports an error when it opens the journal itself
	f.legacyGlob = err == nil && h.Options[journal.OptionGlob] == f.glob && h.Options[optionGlobSyntax] == ""
	if f.legacyGlob {
		p.WarnAlways("An earlier version began this run, so ** matches exactly one directory, and [! negates " +
			"nothing. To move the other files, run meridian migrate run with --restart.")
	}
}

func (f *dirFlags) warnOfOmissions(p *cliout.Printer, omitted rowdir.Omissions) {
	for _, place := range omitted.PassedOver {
		p.WarnAlways("%s was not read: %s", filepath.Join(f.dir, place.Path), place.Reason)
	}
	if omitted.Unmatched > 0 {
		p.WarnAlways("--glob %s left out %s in %s.", cliout.ShellQuote(f.glob), formatFiles(omitted.Unmatched), f.dir)
	}
}

func formatFiles(n int64) string { return cliout.FormatCount(uint64(n), "file", "files") }

// openDir opens a directory for use without a run.
func openDir(cfg rowdir.Config) (*rowdir.Dir, error) {
	files := rowdir.New(cfg)
	return files, files.Open()
}

// count adds the directory's files to the census.
func (f *dirFlags) count(c *cobra.Command, p *cliout.Printer, census *censusView) error {
	ctx, stop := process.Interruptible(c.Context())
	defer stop()
	files, err := openDir(rowdir.Config{Dir: f.dir, Glob: f.glob})
	if err != nil {
		return clierr.UsageError("--dir: %w", err)
	}
	census.Prefix = strings.TrimSuffix(f.dir, "/") + "/"
	if err := errors.Join(census.Add(ctx, files.Rows(ctx)), files.Close()); err != nil {
		return clierr.Wrap(err, "%s: ", f.dir)
	}
	census.Omissions = files.Omissions()
	f.warnOfOmissions(p, census.Omissions)
	return nil
}
