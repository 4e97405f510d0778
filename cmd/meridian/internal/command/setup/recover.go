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
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cluster/backup"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/target"
)

// recoverer implements `meridian recover`: after a permanent loss of quorum, it turns this host's node into a region of
// one node.
type recoverer struct {
	host
	flags      target.ConfigFlags
	lost       []string
	destroyed  string
	withoutLog bool
	resetTime  bool
	confirm    cli.ConfirmFlags
	in         io.Reader

	preflight    node.RecoveryPreflight // the members' log positions, as shown to the operator
	lists        *backup.RevocationFile // the lists of destroyed keys; nil if none is used
	cluster      node.Config            // with the keys that openKeys has read
	errSharedKey error                  // why the key at seal.path cannot be read
}

// NewRecoverCommand returns the `meridian recover` command.
func NewRecoverCommand(server ServerFunc) *cobra.Command {
	r := &recoverer{host: host{server: server}}
	c := &cobra.Command{
		Use:   "recover [--config FILE] --lost NODE,...",
		Short: "Recover from permanent loss of quorum, using this host's node",
		Long: `Shows the last log entry of each reachable node, which node is the most up to date,
and which writes may be lost. If --lost lists every missing voter, the command waits
until all leases have expired, restarts this node as a single-node region with all
of its data, and prints the command that joins two more hosts.

The command fails if the region can still elect a leader, or if another node has
newer data. The other nodes are excluded afterwards, but a quorum of them would
serve as a second region, so make sure that they are stopped. The old files remain
in the data directory as ` + node.FormerPrefix + `TIME.

In a region with key holders, the node's own key opens the keyring, and is replaced.
The region keeps the shared and recovery keys that the list of destroyed keys still
names. If that leaves none, or if the node's key is lost, pass --recovery-key.
That also recovers a single-node region whose own key no longer opens its data.

Under systemd, the command stops and starts the unit. Otherwise, stop the node
first; it then runs in the foreground. If the command is interrupted, run it again
to resume.`,
		Example: "  meridian recover\n  meridian recover --lost hz-2,hz-3",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return runSteps(c,
				func(context.Context) error { return r.open(c) },
				r.recover,
				func(ctx context.Context) error { return r.start(ctx, r.report) },
			)
		},
	}
	r.flags.AddTo(c)
	r.output.AddTo(c)
	cli.AddDryRun(c, &r.confirm.DryRun)
	f := c.Flags()
	f.StringSliceVar(&r.lost, "lost", nil, "comma-separated `NODES` that are permanently lost")
	f.StringVar(&r.destroyed, "destroyed", "",
		"`FILE` with the list of destroyed keys, or none (default: the list in backups.to)")
	r.addRecoveryKeyFlag(c)
	f.BoolVar(&r.withoutLog, "without-log", false, "use only the state file, if raft.db is corrupt or missing")
	f.BoolVar(&r.resetTime, "reset-time", false,
		"reset the region's time to this host's clock, after a clock jumped ahead")
	f.BoolVarP(&r.confirm.Yes, "yes", "y", false, "do not ask for confirmation in a terminal")
	f.BoolVar(&r.noStart, "no-start", false, "write the files, but do not start the node")
	return c
}

// open loads the configuration of the surviving node and decides how the node will be started.
func (r *recoverer) open(c *cobra.Command) (err error) {
	r.Printer = r.output.Printer(c)
	r.in = c.InOrStdin()
	if r.flags.File == "" {
		r.flags.File, err = target.HostConfig()
		if errors.Is(err, fs.ErrNotExist) {
			return clierr.UsageError(
				"no node configuration was found. On the host of a surviving node, run: meridian " +
					"recover --config FILE. If no node survived, run: meridian backup restore")
		}
	}
	if err := cmp.Or(err, r.output.Check(c), r.checkFlags(c)); err != nil {
		return err
	}
	l, err := r.flags.Load()
	if err != nil {
		return err
	}
	r.configFile, err = filepath.Abs(r.flags.File)
	r.node = &l.Config
	r.dir = filepath.Dir(r.configFile)
	r.systemd = canUseSystemd(r.dir) && install.UnitFileExists()
	r.noStart = r.noStart || !r.canStart()
	return err
}

// canStart reports whether this command can start the node as its usual user and with its usual settings, and can then
// verify that the node serves.
func (r *recoverer) canStart() bool {
	var data syscall.Stat_t
	ownsData := syscall.Stat(r.node.Node.Data, &data) == nil && int(data.Uid) == os.Geteuid()
	secret, err := r.node.Access.Root.Secret.Read(os.LookupEnv)
	secret.Wipe()
	hasListeners := r.node.Listen.API.Address != "" && r.node.OpsURL() != ""
	return (ownsData || r.systemd) && err == nil && len(r.flags.Set) == 0 && hasListeners
}

// recover stops the node if necessary, rebuilds its data as a region of one node, and moves the new files into place.
// After an interruption it skips the steps that are complete.
func (r *recoverer) recover(ctx context.Context) error {
	data := r.node.Node.Data
	done, err := r.isResumingRecovery()
	if err == nil && !done {
		defer r.closeKeys()
		err = r.openKeys()
	}
	if err == nil && !done && node.InUse(data) {
		err = r.stopNode(ctx)
	}
	if err == nil && !done {
		err = r.rebuild(ctx)
	}
	if err != nil {
		return err
	}
	return node.InstallStaged(data)
}

// isResumingRecovery reports whether an interrupted recover has already rebuilt the data without the nodes in --lost.
func (r *recoverer) isResumingRecovery() (bool, error) {
	pending, err := node.PendingRecoveryReport(r.node.Node.Data)
	if pending == nil || len(r.lost) == 0 || r.confirm.DryRun {
		return false, err
	}
	if err != nil || slices.ContainsFunc(r.lost, func(id string) bool { return !slices.Contains(pending.Former, id) }) {
		return false, err
	}
	if err := r.checkResumedRecoveryKey(pending, r.in); err != nil {
		return false, err
	}
	if r.destroyed != "" || r.withoutLog || r.resetTime {
		r.WarnAlways("an interrupted run has already rebuilt the data, so --destroyed, --without-log and " +
			"--reset-time apply only as they were given to that run")
	}
	return true, nil
}

// stopNode stops the running node through systemd, or returns an error that asks the operator to stop it. It first runs
// the preflight check and asks for confirmation, so that a node is not stopped for a recovery that would be rejected.
// It never stops the node in a dry run, with --reset-time, or if only the node's data can show whether to recover.
func (r *recoverer) stopNode(ctx context.Context) error {
	errRunning := fmt.Errorf("%s is running: stop it%s, then run the same command again",
		r.node.Node.ID, r.systemctlHint("stop"))
	status, err := r.fetchStatus(ctx)
	if err != nil || len(status.Members) == 0 || r.resetTime || isSealedOnlyVoter(status) {
		return errRunning
	}
	preflight := node.NewRecoveryPreflight(ctx, &r.cluster, status.Members)
	if err := r.checkPreflight(ctx, preflight, status.Status.Keyring); err != nil {
		return err
	}
	if !r.systemd {
		return errRunning
	}
	if err := r.askConfirmation(); err != nil {
		return err
	}
	return r.unit().Stop(ctx)
}

// isSealedOnlyVoter reports whether a running node leads its region alone, but cannot open the keyring.
func isSealedOnlyVoter(s *protocol.OpsStatus) bool {
	isOtherVoter := func(m protocol.MemberStatus) bool { return m.Voter && m.ID != s.Status.NodeID }
	return s.Status.Sealed && !slices.ContainsFunc(s.Members, isOtherVoter)
}

// rebuild opens the stopped node's data, calls checkAndConfirm, waits for all leases to expire and writes the files of
// the recovered region, which recover then moves into place.
func (r *recoverer) rebuild(ctx context.Context) (err error) {
	source, err := node.OpenRecoverySource(r.cluster, r.withoutLog)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, source.Close()) }()
	if r.resetTime {
		source.ResetTime()
	}
	if err := r.checkAndConfirm(ctx, source); err != nil {
		return err
	}
	r.Hint("Waiting for all leases to expire, then copying the data.")
	if err := source.Recover(ctx, r.lost, r.lists); err != nil {
		if errors.Is(err, node.ErrSealed) {
			err = fmt.Errorf("no key on this host opens the keyring (%s): pass --recovery-key FILE with a recovery "+
				"key or a shared key that this node knows", strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		return clierr.Wrap(explainListError(err), "%s is unchanged and stopped: ", r.node.Node.ID)
	}
	return nil
}

// explainListError adds advice to the error for an invalid list of destroyed keys, and returns any other unchanged.
func explainListError(err error) error {
	if errors.As(err, new(backup.InvalidFileError)) {
		return fmt.Errorf("%w, or pass --destroyed none", err)
	}
	return err
}

// checkAndConfirm runs the preflight check and asks for confirmation, unless stopNode has already done both.
func (r *recoverer) checkAndConfirm(ctx context.Context, source *node.RecoverySource) error {
	if r.preflight.Nodes != nil {
		return nil
	}
	preflight, err := source.Preflight(ctx)
	if err == nil {
		err = r.checkPreflight(ctx, preflight, nil)
	}
	if err != nil {
		return err
	}
	return r.askConfirmation()
}

// checkPreflight stores preflight in r, prints the members' log positions and returns an error unless they allow a
// recovery without the nodes in --lost. In a dry run, --lost defaults to the missing nodes, and a check that passes
// prints the plan and returns errDryRun. It also reads r.lists, and calls checkKeys with keyring.
func (r *recoverer) checkPreflight(
	ctx context.Context, preflight *node.RecoveryPreflight, keyring *protocol.KeyringStatus,
) (err error) {
	r.preflight = *preflight
	if r.IsHuman() && !r.Quiet {
		r.printPreflight(preflight)
	}
	if r.confirm.DryRun && len(r.lost) == 0 {
		r.lost = preflight.Missing()
	}
	if err := preflight.Allows(r.lost); err != nil {
		if r.recoveryKey != "" && preflight.Allows(preflight.Missing()) != nil { // no --lost would help
			r.WarnAlways("--recovery-key has changed nothing. To unseal a node that is in a quorum, copy the key to " +
				"that node's seal.path. To make the key a holder of a region that serves, run: " +
				"meridian seal add NAME FILE")
		}
		return err
	}
	if r.lists, err = r.readDestroyedLists(); err != nil {
		return explainListError(err)
	}
	if err := r.checkKeys(ctx, keyring); err != nil || !r.confirm.DryRun {
		return err
	}
	return r.printDryRun(restoredNodeView{Holdings: r.preflight.Nodes})
}

// askConfirmation makes the operator type the node's ID, unless --yes is set or the input is not a terminal.
func (r *recoverer) askConfirmation() error {
	if r.confirm.Yes || !cliout.IsTerminal(r.in) {
		return nil
	}
	return cli.ConfirmInRegion(r.in, r.Err, r.node.Region.ID, r.node.Node.ID, "recover the region from this node alone")
}

// report prints the result of the recovery, including where the newest set of old files is kept.
func (r *recoverer) report(ctx context.Context, s *cli.Session) error {
	former, err := fs.Glob(os.DirFS(r.node.Node.Data), node.FormerPrefix+"*")
	if len(former) > 0 {
		r.oldDataDir = filepath.Join(r.node.Node.Data, slices.Max(former))
	}
	return cmp.Or(err, r.reportRestored(ctx, s, restoredNodeView{Holdings: r.preflight.Nodes}))
}
