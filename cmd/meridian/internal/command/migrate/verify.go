package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/cmd/meridian/internal/cli"
)

// verifyFlags are the flags of `meridian migrate verify`.
type verifyFlags struct {
	ways wayFlags
	placeFlags
	resultFlags
	output   cli.OutputFlags
	parallel int
	sample   int64
	all      bool
	open     bool

	movedBefore int64 // rows that the run has moved, as its journal says; 0: it says nothing
}

func newMigrateVerifyCommand() *cobra.Command {
	f := &verifyFlags{placeFlags: newPlaceFlags()}
	c := &cobra.Command{
		Use:   "verify INPUT --out FILE --from ID --to ID",
		Short: "Compare data keys before and after a move",
		Long: `Between two regions of Meridian both tag the data keys of INPUT and FILE, under a key
that only they have, and the tags of all rows are compared: no data key leaves a region.

Where one side is another service (--transport-key KEY) both regions export data keys of
a sample of the rows to a key pair that lives as long as this command. So they are in
clear in the memory of this process for a moment, which --open allows, and both regions
have to allow exports to any key (export.allow: any).

Of a table, --db and --journal of the run are enough: what the run has replaced, from
JOURNAL.undo, is compared with what the rows hold now. Rows that other writers have
changed since are counted on standard error. The journal says what table and columns
the run had; flags that say otherwise are refused.

Of a folder, give --dir, --glob, --context and --out as the run had them. Files of a run
with --out are compared with those of the other folder. Where it replaced them, --journal
says which run (default: DIR.journal), and they are compared with its undo file.

It ends with exit code 6 when a data key is another one than before.`,
		Example: `  meridian migrate verify keys.jsonl --out keys2.jsonl --from cn-local-1 --to cn-local-2
  meridian migrate verify --dir keys --glob '*.dek' --from cn-local-1 --to cn-local-2
  meridian migrate verify --db env://DB --journal keys.journal --from cn-local-1 --to cn-local-2`,
		Args: f.args,
		RunE: f.run,
	}
	f.ways.addTo(c)
	f.output.AddTo(c)
	f.placeFlags.addTo(c)
	f.folder.addContextTo(c)
	fl := c.Flags()
	fl.StringVar(&f.out, "out", "", "`FILE` that the run has written, or the folder")
	fl.StringVar(&f.journal, "journal", "", "`FILE` of the run's journal (default: that of --out, or of --dir, with .journal)")
	fl.StringVar(&f.shard, "shard", "", "`I/N`: the run had it, and FILE has the rows of one part of INPUT (default: as the run's journal says)")
	fl.BoolVar(&f.unordered, "unordered", false, "the run had it: find the rows by their input_row (default: as the run's journal says)")
	fl.IntVar(&f.parallel, "parallel", migrate.DefaultParallel, "`NUMBER` of calls that are under way at once")
	fl.Int64Var(&f.sample, "sample", 0, "about how many rows are compared, chosen by chance; `NUMBER` (default: all, 1000 in the standard way)")
	fl.BoolVar(&f.all, "all", false, "compare every row that was moved")
	fl.BoolVar(&f.open, "open", false, "let data keys be in clear in the memory of this process")
	return c
}

func (f *verifyFlags) run(c *cobra.Command, args []string) error {
	if err := f.check(c); err != nil {
		return err
	}
	ctx, stop := cli.Interruptible(c.Context())
	defer stop()
	way, err := f.ways.open(ctx, c, f.output.Printer(c))
	if err != nil {
		return err
	}
	defer way.Close()
	verifier, ok := way.mover.(remote.Verifier)
	switch {
	case !ok:
		return cli.UsageError("--way %s: want native or standard", way.name)
	case way.name == journal.WayStandard && !f.open:
		return cli.UsageError("the standard way brings data keys in clear into the memory of this process: say --open if they may")
	}
	chance, err := f.chance(sampleOf(way.name, f.sample), f.all)
	if err != nil {
		return err
	}
	if err := f.asRun(c, args, f.output.Printer(c)); err != nil {
		return err
	}
	pairs, end, err := f.pairs(ctx, c, args)
	if err != nil {
		return err
	}
	defer end()
	if way.name == journal.WayStandard {
		if err := f.noteOpened(f.output.Printer(c)); err != nil {
			return err
		}
	}
	v, err := verifier.Verify(ctx, pairs, func() bool { return rand.Float64() < chance }, f.parallel)
	err = tableError(err)
	switch {
	case errors.Is(err, migrate.ErrRowMismatch):
		return cli.Fail(cli.ExitVerification, err)
	case err != nil && ctx.Err() != nil:
		return cli.Fail(cli.ExitInterrupted, errors.New("interrupted"))
	case err != nil:
		return f.ways.sides.callError(err)
	}
	p := f.output.Printer(c)
	return f.verified(p, v, f.changedSince(p, pairs))
}

// check refuses a command line that does not fit together.
func (f *verifyFlags) check(c *cobra.Command) error {
	switch {
	case f.out == "" && !f.table.given() && !f.folder.given():
		return cli.UsageError("--out FILE is what the run has written")
	case f.toStdout():
		return cli.UsageError("--out: give the file in which the output of the run was kept; standard input is INPUT - alone")
	case f.shard != "" && (f.table.given() || f.folder.given() && f.out == ""):
		return cli.UsageError("--shard: what a run has replaced, in one shard or in all, is in the undo file of its journal; leave it out")
	case f.sample < 0:
		return cli.UsageError("--sample is 0 or more")
	}
	return errors.Join(f.rowFlags.check(), f.table.checkPlace(c), f.ways.check(false), f.resultFlags.check(&f.placeFlags), f.output.Check(c))
}

// asRun finds in the journal what the run had, where it is beside the output, and says if the run is not done.
func (f *verifyFlags) asRun(c *cobra.Command, args []string, p *cli.Printer) error {
	if f.table.given() || f.folder.given() {
		return nil
	}
	header, history, err := journal.ReadJournal(f.journalPath())
	switch {
	case errors.Is(err, fs.ErrNotExist) && f.journal == "":
		return nil // the output may have come from another machine
	case err != nil:
		return journalError(f.journalPath(), err)
	}
	f.movedBefore = history.Last().Counts.Moved
	if f.shard == "" {
		f.shard = header.Options[shardOption]
	}
	f.rowFlags.asRun(c, args[0], header)
	f.compression = header.Options["compression"]
	if header.Options["unordered"] != "" {
		f.unordered = true
		f.columns.Numbered = true
	}
	if last := history.Last(); !last.Done && !p.Quiet {
		fmt.Fprintf(p.Err, "the run is not done: %s rows are\n", cli.Grouped(uint64(last.Rows)))
	}
	return nil
}

// noteOpened notes in the run's journal that its data keys will be in clear in this process.
func (f *verifyFlags) noteOpened(p *cli.Printer) error {
	err := journal.RecordExposure(f.journalPath())
	why := ""
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist) && f.journal == "":
		why = "there is no journal beside the output"
	case errors.Is(err, runfile.ErrInUse):
		why = "the run is at work on its journal"
	case errors.Is(err, fs.ErrPermission):
		why = "the journal may not be written"
	default:
		return journalError(f.journalPath(), err)
	}
	if !p.Quiet {
		fmt.Fprintf(p.Err, "%s: the report will not say that data keys were in clear here\n", why)
	}
	return nil
}

// pairs are the rows before and after the run.
func (f *verifyFlags) pairs(ctx context.Context, c *cobra.Command, args []string) (migrate.Pairs, func(), error) {
	switch {
	case f.table.given():
		return f.tablePairs(ctx)
	case f.folder.given():
		return f.folderPairs()
	}
	shard, err := f.part()
	if err != nil {
		return nil, nil, err
	}
	before, err := openInput(ctx, c, args[0])
	if err != nil {
		return nil, nil, err
	}
	after, err := openRowFile(ctx, f.out)
	if err != nil {
		_ = before.Close() // it was only read
		return nil, nil, unreadable(ctx, "output", err)
	}
	end := func() { _, _ = before.Close(), after.Close() } // they were only read
	old, err := f.rows(args[0], before)
	if err != nil {
		end()
		return nil, nil, unreadable(ctx, "input", err)
	}
	packed := f.out
	if f.compression != "" { // its name does not say
		packed = ""
	}
	moved, err := f.parse(args[0], rowfile.Decompress(after, packed))
	if err != nil {
		end()
		return nil, nil, unreadable(ctx, "output", err)
	}
	old = shard.Rows(old)
	if f.unordered {
		return migrate.PairNumbered(old, moved), end, nil
	}
	return migrate.PairFormats(old, moved), end, nil
}

// standardSample is how many rows the standard way compares if nobody says.
const standardSample = 1000

// sampleOf is how many rows are compared, 0 for all of them: fewer if nobody says where data keys come into this process.
func sampleOf(way string, sample int64) int64 {
	if way == journal.WayStandard && sample == 0 {
		return standardSample
	}
	return sample
}

// chance is that of a row to be looked at.
func (f *verifyFlags) chance(sample int64, all bool) (float64, error) {
	if all || sample == 0 {
		return 1, nil
	}
	_, history, err := journal.ReadJournal(f.journalPath())
	if err != nil {
		return 0, fmt.Errorf("the journal says how many rows there are to choose from: %w; --all needs none", err)
	}
	return min(float64(sample)/float64(max(history.Last().Counts.Moved, 1)), 1), nil
}

// verified tells what came of it. Of the rows that were moved, so many are left out, because they were changed since.
func (f *verifyFlags) verified(p *cli.Printer, v *remote.Verification, leftOut int64) error {
	err := p.Value(*v, func(w io.Writer) {
		fmt.Fprintf(w, "rows %s: moved %s, compared %s, equal %s\n", cli.Grouped(uint64(v.Rows)), cli.Grouped(uint64(v.Moved)), cli.Grouped(uint64(v.Checked)), cli.Grouped(uint64(v.Equal)))
		writeFailures(w, v.Failures, v.Omitted, jsonNames(v.Failures, v.Omitted))
	})
	if err == nil && v.Equal != v.Checked {
		err = cli.Fail(cli.ExitVerification, fmt.Errorf("%d of %d data keys are not known to be what they were", v.Checked-v.Equal, v.Checked))
	}
	if found := v.Moved + leftOut; err == nil && found < f.movedBefore {
		err = cli.Fail(cli.ExitVerification, fmt.Errorf("the journal says that %s rows were moved, and only %s of them are found: this is not what the run left",
			cli.Grouped(uint64(f.movedBefore)), cli.Grouped(uint64(found))))

	}
	return err
}
