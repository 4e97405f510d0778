package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cluster"
	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli"
)

// recoverer is the host of a node that has outlived its region's majority.
type recoverer struct {
	host
	flags      cli.ConfigFlags
	lost       []string
	destroyed  string
	withoutLog bool
	resetTime  bool
	confirm    cli.ConfirmFlags
	in         io.Reader

	call cluster.RollCall // that was shown
}

// NewRecoverCommand is `meridian recover`.
func NewRecoverCommand(server Server) *cobra.Command {
	r := &recoverer{host: host{server: server}}
	c := &cobra.Command{
		Use:   "recover [--config FILE] --lost NODE,...",
		Short: "Go on with this host's node alone, when a majority is lost for good",
		Long: `Says what each node holds that can be reached, which has most, and what may be lost. If --lost
names every voter that is missing, it waits until no lease can be left, makes this node a region
of one with all that it has, starts it, and prints the line with which two more hosts join.

It refuses while the region can elect by itself, or another node has more. The other nodes can't
take part afterwards, but a majority of them would serve as a second region: make sure that they
are off. The old files stay in the data folder, as ` + cluster.FormerPrefix + `TIME.

Under systemd it stops and starts the unit. Otherwise stop the node first; it then runs in the
foreground. If the command is broken off, the same one goes on.`,
		Example: "  meridian recover\n  meridian recover --lost hz-2,hz-3",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return inSteps(c, func(context.Context) error { return r.open(c) }, r.recover, func(ctx context.Context) error { return r.start(ctx, r.report) })
		},
	}
	r.flags.AddTo(c)
	r.output.AddTo(c)
	cli.AddDryRun(c, &r.confirm.DryRun)
	f := c.Flags()
	f.StringSliceVar(&r.lost, "lost", nil, "`NODES` that are gone for good, with commas between")
	f.StringVar(&r.destroyed, "destroyed", "", "`FILE` with the list of destroyed keys, or none (default: the one in backups.to)")
	f.BoolVar(&r.withoutLog, "without-log", false, "go by the state file alone, where raft.db is damaged or missing")
	f.BoolVar(&r.resetTime, "reset-time", false, "set the region's time back to this host's clock, after a clock jumped ahead")
	f.BoolVarP(&r.confirm.Yes, "yes", "y", false, "do not ask on a terminal")
	f.BoolVar(&r.noStart, "no-start", false, "only write the files")
	return c
}

func (r *recoverer) open(c *cobra.Command) (err error) {
	r.Printer = r.output.Printer(c)
	r.in = c.InOrStdin()
	if r.flags.File == "" {
		r.flags.File, err = cli.HostConfig()
		if errors.Is(err, fs.ErrNotExist) {
			return cli.UsageError("which node has survived? On its host: meridian recover --config FILE. If none has: meridian backup restore")
		}
	}
	if err := cmp.Or(err, r.output.Check(c)); err != nil {
		return err
	}
	l, err := r.flags.Load()
	if err != nil {
		return err
	}
	r.file, err = filepath.Abs(r.flags.File)
	r.node = &l.Config
	r.dir = filepath.Dir(r.file)
	r.systemd = unitRuns(r.dir) && exists(unitFile)
	r.noStart = r.noStart || !r.canStart()
	return err
}

// canStart reports whether this command can run the node as it is meant to be run, and find out that it serves.
func (r *recoverer) canStart() bool {
	var data syscall.Stat_t
	own := syscall.Stat(r.node.Node.Data, &data) == nil && int(data.Uid) == os.Geteuid()
	_, err := r.node.Access.Root.Secret.Read(os.LookupEnv)
	return (own || r.systemd) && err == nil && len(r.flags.Set) == 0 && r.node.Listen.API.Address != "" && r.node.OpsURL() != ""
}

func (r *recoverer) recover(ctx context.Context) error {
	data := r.node.Node.Data
	done, err := r.done()
	if err == nil && !done && cluster.InUse(data) {
		err = r.stop(ctx)
	}
	if err == nil && !done {
		err = r.rebuild(ctx)
	}
	if err != nil {
		return err
	}
	return cluster.ChangeOver(data)
}

// done reports whether a command that was broken off has given up the same nodes.
func (r *recoverer) done() (bool, error) {
	untold, err := cluster.Untold(r.node.Node.Data)
	if untold == nil || len(r.lost) == 0 || r.confirm.DryRun {
		return false, err
	}
	return !slices.ContainsFunc(r.lost, func(id string) bool { return !slices.Contains(untold.Former, id) }), err
}

// stop asks the running node first: it is not stopped for a recover that would be refused.
func (r *recoverer) stop(ctx context.Context) error {
	stopIt := fmt.Errorf("%s runs: stop it%s, and give the same command again", r.node.Node.ID, r.bySystemd("stop"))
	status, err := r.status(ctx)
	if err != nil || len(status.Members) == 0 || r.resetTime {
		return stopIt
	}
	if err := r.judge(cluster.NewRollCall(ctx, new(r.node.Member()), status.Members)); err != nil {
		return err
	}
	if !r.systemd {
		return stopIt
	}
	if err := r.ask(); err != nil {
		return err
	}
	return command(ctx, "systemctl", "stop", r.unit())
}

func (r *recoverer) rebuild(ctx context.Context) (err error) {
	member := r.node.Member()
	rootKey, errKey := cli.ReadRootKey(r.node.Seal.Path) // only for the list
	member.Seal = rootKey.Provider
	if errKey == nil {
		defer rootKey.Close()
	}
	survivor, err := cluster.OpenSurvivor(member, r.withoutLog)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, survivor.Close()) }()
	if r.resetTime {
		survivor.ResetTime()
	}
	if err := r.agree(ctx, survivor); err != nil {
		return err
	}
	lists, err := r.lists()
	if err == nil && lists != nil && errKey != nil {
		err = fmt.Errorf("the list of destroyed keys takes the root key: put that back as %s, or give --destroyed none", r.node.Seal.Path)
	}
	if err == nil {
		r.Hint("Waiting until no lease can be left, then copying the data.")
		err = survivor.Recover(ctx, r.lost, lists)
	}
	if errors.As(err, new(backup.Flaw)) {
		err = fmt.Errorf("%w, or give --destroyed none", err)
	}
	if err != nil {
		return cli.FailAfter(err, "%s is as it was, and stopped: ", r.node.Node.ID)
	}
	return nil
}

func (r *recoverer) agree(ctx context.Context, survivor *cluster.Survivor) error {
	if r.call.Nodes != nil {
		return nil
	}
	call, err := survivor.RollCall(ctx)
	if err == nil {
		err = r.judge(call)
	}
	if err != nil {
		return err
	}
	return r.ask()
}

// judge shows a roll call, and ends the command unless it is to go on.
func (r *recoverer) judge(call *cluster.RollCall) error {
	r.call = *call
	if r.Human() && !r.Quiet {
		r.showRollCall(call)
	}
	if r.confirm.DryRun && len(r.lost) == 0 {
		r.lost = call.Missing()
	}
	if err := call.Allows(r.lost); err != nil || !r.confirm.DryRun {
		return err
	}
	return r.foretell(successorView{Holdings: r.call.Nodes})
}

func (r *recoverer) ask() error {
	if r.confirm.Yes || !cli.IsTerminal(r.in) {
		return nil
	}
	return (&cli.Session{Printer: r.Printer, In: r.in}).WantTyped(r.node.Node.ID, "go on with it alone")
}

func (r *recoverer) report(ctx context.Context, s *cli.Session) error {
	former, err := fs.Glob(os.DirFS(r.node.Node.Data), cluster.FormerPrefix+"*")
	if len(former) > 0 {
		r.aside = filepath.Join(r.node.Node.Data, slices.Max(former))
	}
	return cmp.Or(err, r.tell(ctx, s, successorView{Holdings: r.call.Nodes}))
}
