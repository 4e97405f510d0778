package setup

import (
	"cmp"
	"context"
	"crypto"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"meridian/cluster/backup"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/prompt"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/nodeconfig"
	"meridian/store/seal"
)

// restorer implements `meridian backup restore`: it makes this host the first node of a region that is restored from a
// backup.
type restorer struct {
	host
	path, destroyed, replace string
	api                      apiCertFlags
	dryRun                   bool
	in                       io.Reader
	flags                    *pflag.FlagSet
}

// NewRestoreCommand returns the `meridian backup restore` command.
func NewRestoreCommand(server ServerFunc) *cobra.Command {
	r := &restorer{host: host{server: server}}
	c := &cobra.Command{
		Use:   "restore BACKUP --root-key FILE --address HOST",
		Short: "Restore a region from a backup, with this host as its first node",
		Long: `Checks the backup and creates a single-node region with the same id, keys, CAs and
access key, so that clients keep working. The region's former nodes are excluded,
and the command fails while any of them responds. Run it on one host only: it
prints the command that joins two more hosts.

BACKUP is a file, or a directory whose newest backup is taken. The nodes take turns
at backups, so gather those of all hosts in that directory. The command stops if a
subdirectory or backups.to has a newer backup, or if the revocation list shows that
another host may have one. A file that you name is restored regardless.

Keys, users and access keys that were revoked later stay revoked if the list of
destroyed keys is beside the backup, in backups.to, or named by --destroyed.
Policies always revert to those in the backup. No key is destroyed in the first
seven days after a restore. If a node still has its data, "meridian recover" loses
fewer writes.

--root-key takes any key that opens the backup, or - for stdin. It is stored on this
host only if it is the root key or a shared key that stays. The region keeps the
shared and recovery keys that the list of destroyed keys still names; if that
leaves none, pass --recovery-key.

` + startHelp,
		Example: "  meridian backup restore kms-backups --root-key root.key --address 10.0.2.11\n" +
			"  meridian backup restore kms-backups --replace hz-1",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			r.path = args[0]
			if r.address == "" && r.replace == "" {
				return clierr.UsageError(
					"the address at which other hosts reach this one is required: meridian backup restore BACKUP " +
						"--root-key FILE --address HOST")
			}
			r.in = c.InOrStdin()
			r.flags = c.Flags()
			return r.run(c, r.write, r.report)
		},
	}
	r.addFlags(c)
	r.api.addFlags(c)
	cli.AddDryRun(c, &r.dryRun)
	c.Flags().StringVar(&r.destroyed, "destroyed", "",
		"`FILE` with the list of destroyed keys (default: REGION.destroyed beside the backup or in backups.to), or none")
	c.Flags().Lookup("root-key").Usage = "`FILE` with a key that opens the backup, or - for stdin (default: the keys " +
		"of this host's node, or --recovery-key)"
	r.addRecoveryKeyFlag(c)
	c.Flags().StringVar(&r.replace, "replace", "",
		"existing `NODE` on this host to replace; its data is moved aside, and its root secret is kept")
	return c
}

// write verifies the backup and restores it. If an interrupted run of the same command has already written the
// configuration, it only moves the restored files into place.
func (r *restorer) write(ctx context.Context) error {
	if r.isResuming("backup restore", r.path, r.destroyed, r.replace, r.api) && !r.dryRun {
		pending, err := node.PendingRecoveryReport(r.node.Node.Data)
		if err != nil {
			return err
		}
		if pending != nil {
			return r.resume(pending)
		}
	}
	if err := r.checkExistingNode(); err != nil {
		return err
	}
	if r.recoveryKey == "-" && (r.rootKey == "-" || r.path == "-") {
		return clierr.UsageError("only one of the backup, --root-key and --recovery-key can come from stdin")
	}
	r.in = prompt.WithContext(ctx, r.in)
	source := backupfile.KeySource{Flag: r.rootKey, Stdin: r.in, Node: r.node}
	if r.recoveryKey != "" {
		key, err := r.readRecoveryKey(r.in)
		if err != nil {
			return err
		}
		defer key.Close()
		source.Recovery = key
	}
	file, err := backupfile.OpenBackup(ctx, r.Printer, r.path, source)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := file.Rewind(); err != nil {
		return err
	}
	checked, err := file.Check(ctx, r.destroyed, r.backupDirs)
	if err != nil {
		return err
	}
	defer checked.Close()
	return r.restore(ctx, file, checked, source.Recovery)
}

// resume moves the files into place that an interrupted run has restored.
func (r *restorer) resume(built *node.RecoveryReport) error {
	if err := cmp.Or(r.checkResumedRecoveryKey(built, r.in), r.warnIfFilesInPlaceDiffer()); err != nil {
		return err
	}
	return node.InstallStaged(r.node.Node.Data)
}

// report removes the staging directory and prints the result of the restore. It is the last step: until it completes,
// running the same command again resumes the restore.
func (r *restorer) report(ctx context.Context, s *cli.Session) error {
	if err := os.RemoveAll(r.stagingPath()); err != nil {
		return err
	}
	return r.reportRestored(ctx, s, restoredNodeView{})
}

// checkExistingNode fails unless --replace names the host's node, or the host has no node and the flag is unset.
func (r *restorer) checkExistingNode() error {
	switch {
	case r.node == nil && r.replace != "":
		return clierr.UsageError("--replace %s: %s contains no node; omit the flag", r.replace, r.dir)
	case r.node != nil && r.replace != r.node.Node.ID:
		return fmt.Errorf("this host already has node %s of region %s, which you can start with `%s`; if its data is "+
			"intact, `meridian recover` loses fewer writes. To move that data aside and restore the backup, add "+
			"--replace %[1]s%[4]s", r.node.Node.ID, r.node.Region.ID, r.startCommand(),
			r.helmAdvice(". With the Helm chart, save and delete all data volumes instead, or the other pods would "+
				"serve the previous data"))
	}
	return nil
}

// restore plans the restore of a verified backup, retires the host's old node, and writes the new node's data, files
// and configuration. A dry run only prints the plan and returns errDryRun. recoveryKey may be nil.
func (r *restorer) restore(
	ctx context.Context, file *backupfile.Backup, b *backup.Checked, recoveryKey seal.Provider,
) error {
	all, values, err := r.regionSettings(b.Settings)
	if err != nil {
		return err
	}
	l, err := r.configure(b, values)
	if err != nil {
		return err
	}
	if err := file.CheckNotStale(r.destroyed, append(r.backupDirs(b.Settings), l.Config.Backups.To)); err != nil {
		return fmt.Errorf("%w. Nothing was changed. To restore %s anyway, run: %s", err, file.Name, r.commandFor(file.Name))
	}
	if err := r.compareRootSecret(&l.Config, b.Settings); err != nil {
		return err
	}
	clusterConfig := nodeconfig.From(&l.Config)
	defer clusterConfig.NodeKey.Close()
	clusterConfig.Seal = file.RootKey.Provider
	clusterConfig.RecoveryKey = recoveryKey
	plan, err := r.plan(ctx, &l.Config, clusterConfig, b, all)
	if err == nil {
		err = cmp.Or(r.addSharedKey(&l.Config, file.RootKey, plan.KeyHolders, all), r.checkStartable(&l.Config))
	}
	if err != nil {
		return err
	}
	plan.Warnings = append(plan.Warnings, r.warnings(&l.Config, b, file.HasList)...)
	if r.dryRun {
		r.node = &l.Config
		return r.printDryRun(restoredNodeView{Succession: &plan.Report})
	}
	release, err := r.lockStaging()
	if err != nil {
		return err
	}
	defer release()
	for _, step := range []func() error{
		file.Rewind,
		func() error { return r.checkProvider(ctx, &l.Config) },
		func() error { return r.retireOldNode(ctx) },
		func() error { return plan.Do(ctx, file.File) },
		func() error { return r.writeFiles(&l.Config, all) },
		func() error { return r.commitConfig(l) },
		func() error { return node.InstallStaged(r.node.Node.Data) },
	} {
		if err := step(); err != nil {
			return clierr.Wrap(backupfile.BackupError(file.Name, err),
				"the region is not restored yet; fix this error and run the restore again to resume: ")
		}
	}
	return nil
}

// addSharedKey adds the key that has opened the backup to the host's files, if the region keeps it as its root key or
// as a shared key. holders are the keys that the region keeps; there are none in a region with a single root key.
func (r *restorer) addSharedKey(
	cfg *config.Config, key backupfile.RootKey, holders []protocol.KeyHolder, all install.Files,
) error {
	isShared := func(h protocol.KeyHolder) bool { return h.KeyID == key.ID && h.Kind == protocol.HolderShared }
	switch {
	case len(holders) == 0 || slices.ContainsFunc(holders, isShared):
		all[cfg.Seal.Path] = key.Text
	case r.inPlace:
		return clierr.UsageError("--in-place: %s is not a shared key of the restored region, and must not stay on "+
			"this host: omit the flag", r.rootKey)
	}
	return nil
}

// configure chooses the restored node's name and builds its configuration on top of the backup's settings in values.
func (r *restorer) configure(b *backup.Checked, values []string) (*nodeConfig, error) {
	if r.node != nil && r.node.Region.ID != b.Region {
		return nil, fmt.Errorf(
			"the backup is from another region, %s: this host has node %s of region %s. Use another "+
				"host, or choose another directory with --dir", b.Region, r.node.Node.ID, r.node.Region.ID)
	}
	id, err := node.RestoredName(b,
		roster.Application{Name: r.nodeName(), AnyName: r.name == "", Former: r.replace})
	if err != nil {
		return nil, err
	}
	if r.api.cert != "" && r.api.ca == "" {
		values = append(values, "listen.api.tls.ca=")
	}
	l, err := r.buildConfig(id, values...)
	if err == nil && r.node == nil {
		err = node.CheckUnused(l.Config.Node.Data)
	}
	return l, err
}

// plan adds the node's private keys to all, and returns the restore plan.
func (r *restorer) plan(
	ctx context.Context, cfg *config.Config, clusterConfig node.Config, b *backup.Checked, all install.Files,
) (*node.Restore, error) {
	nodeKey, errNode := all.AddNewKey(cfg.Listen.Cluster.TLS.Key)
	api, errAPI := r.apiKey(cfg.Listen.API.TLS, all)
	if err := cmp.Or(errNode, errAPI); err != nil {
		return nil, err
	}
	plan, err := node.PlanRestore(ctx, clusterConfig, b, nodeKey, api)
	if err != nil {
		return nil, err
	}
	plan.SetHost(r.hostName())
	return plan, nil
}

// apiKey adds a new API key to all and returns its public half for the region to certify. If the operator supplied a
// certificate, it adds those files instead and returns nil.
func (r *restorer) apiKey(paths config.TLS, all install.Files) (crypto.PublicKey, error) {
	if r.api == (apiCertFlags{}) {
		return all.AddNewKey(paths.Key)
	}
	supplied, errPair := readKeyPair("api", r.api.cert, r.api.key)
	ca, errCA := r.api.readCA()
	all[paths.Key] = supplied.keyPEM
	all[paths.Cert] = supplied.chainPEM
	all[paths.CA] = ca
	return nil, cmp.Or(errPair, errCA)
}
