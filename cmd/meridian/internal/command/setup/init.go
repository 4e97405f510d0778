package setup

import (
	"cmp"
	"context"
	stdcrypto "crypto"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/base/outfile"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/nodeconfig"
	"meridian/crypto"
	"meridian/store/seal"
)

const defaultAccount = "100000000000001"

// bootstrapper implements `meridian init`: it makes this host the first node of a new region.
type bootstrapper struct {
	host
	regionFlags
	ignoreBackups bool
	neverStarted  bool // an earlier init has written the files, but no node has run on them
	changed       bool // this init has changed the configuration of an earlier one
}

// regionFlags are the flags that describe a new region. Each is empty unless the operator has set it.
type regionFlags struct{ region, account string }

func (r *regionFlags) addRegionFlags(c *cobra.Command) {
	c.Flags().StringVar(&r.region, "region", "",
		"permanent `ID` of the region, which every ciphertext contains (default: generated, such as region-k3x9qa)")
	c.Flags().StringVar(&r.account, "account", "", "`ID` of the account, as used in ARNs (default "+defaultAccount+")")
}

// regionSettings returns the settings of a new region.
func (r *regionFlags) regionSettings() ([]string, error) {
	// The default name is random, because two regions with the same name could not transfer data keys to each other.
	region := cmp.Or(r.region, "region-"+strings.ToLower(rand.Text()[:6]))
	if !crypto.ValidRegion(region) {
		return nil, clierr.UsageError("--region %q: use 1 to %d lower-case letters, digits or hyphens",
			region, crypto.MaxRegionBytes)
	}
	account := cmp.Or(r.account, defaultAccount)
	return []string{"region.id=" + region, "region.account=" + account, "access.root.id=root", defaultBackups}, nil
}

// allowsRegion reports whether a node's region is one that the flags could have created.
func (r *regionFlags) allowsRegion(region config.Region) bool {
	return cmp.Or(r.region, region.ID) == region.ID && cmp.Or(r.account, region.Account) == region.Account
}

// NewInitCommand returns the `meridian init` command.
func NewInitCommand(server ServerFunc) *cobra.Command {
	b := &bootstrapper{host: host{server: server}}
	c := &cobra.Command{
		Use:   "init --address HOST",
		Short: "Create a region with this host as its first node",
		Long: `Creates the region's CAs, root key and access key, and this node's certificates and
configuration. It then starts the node, waits until the node can decrypt, creates a
first key (` + protocol.FirstAlias + `), and prints the command that joins two more hosts.

Backups go to "backups" in the node's directory or, if that is /etc/meridian, in
/var/lib/meridian. --set backups.to=DIR moves them, and an empty DIR turns them off.

Run again, the command starts the same node. While the region has one member, it
also applies a corrected --address, --port or --set.

With --recovery-key, the region has no root key. Each node gets a key of its own,
which --set seal.type=... protects, and the key in FILE opens every backup. Move
that file offline afterwards. An existing key in FILE is used as it is.

` + startHelp,
		Example: `  meridian init --address 10.0.1.11 --region cn-hangzhou-self
  meridian init --address 10.0.1.11 --recovery-key /root/recovery.key`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if b.address == "" {
				return clierr.UsageError(
					"the address at which other hosts reach this one is required: meridian init --address HOST")
			}
			return b.run(c, b.write, b.report)
		},
	}
	b.addFlags(c)
	b.addRegionFlags(c)
	c.Flags().StringVar(&b.recoveryKey, "recovery-key", "",
		"write a recovery key to `FILE`, outside the node's directories, instead of putting a root key on every host")
	c.Flags().BoolVar(&b.ignoreBackups, "ignore-backups", false,
		"proceed although backups.to has files of a region with this id, which can then record no revocations there")
	return c
}

// write creates all files of the new region, unless an earlier init has done so.
func (b *bootstrapper) write(ctx context.Context) error {
	if err := b.resolveRecoveryKey(); err != nil {
		return err
	}
	sameFlags := b.isResuming("init", b.region, cmp.Or(b.account, defaultAccount))
	if b.node != nil {
		return b.repeat(sameFlags)
	}
	settings, err := b.regionSettings()
	if err != nil {
		return err
	}
	l, err := b.buildConfig(b.nodeName(), settings...)
	if err == nil {
		err = cmp.Or(
			node.CheckUnused(l.Config.Node.Data),
			b.checkNoBackups(&l.Config),
			b.checkNewRecoveryKey(&l.Config),
			b.checkStartable(&l.Config),
		)
	}
	if err != nil {
		return err
	}
	release, err := b.lockStaging()
	if err != nil {
		return err
	}
	defer release()
	if err := b.checkProvider(ctx, &l.Config); err != nil {
		return err
	}
	if b.recoveryKey != "" && !install.Exists(b.recoveryKey) {
		if err := seal.GenerateFile(b.recoveryKey); err != nil {
			return clierr.UsageError("--recovery-key: %w", err)
		}
	}
	return b.bootstrap(ctx, l, node.Bootstrap)
}

// checkNoBackups fails if backups.to has files of a region with this id, whose revocation list the node would replace.
func (b *bootstrapper) checkNoBackups(cfg *config.Config) error {
	evidence, err := evidenceInBackups(cfg.Backups.To, cfg.Region.ID)
	if err != nil {
		b.WarnAlways("cannot check backups.to for another region's backups: %v", err)
	}
	switch {
	case evidence == "" || b.ignoreBackups:
		return nil
	case b.node != nil && !b.neverStarted:
		return fmt.Errorf("%s. If that file is this region's own, set backups.to in %s. Otherwise choose another "+
			"directory", evidence, b.configFile)
	}
	return fmt.Errorf("%s. If it still runs, use `meridian join`. If it is lost, use `meridian backup restore`. "+
		"To create a new region, choose another directory with --set backups.to=DIR", evidence)
}

// resolveRecoveryKey follows the symbolic links to a recovery key that init has yet to write. A file that exists,
// even a pipe, is an input: init reads the key from it.
func (b *bootstrapper) resolveRecoveryKey() (err error) {
	if _, err := os.Stat(b.recoveryKey); b.recoveryKey == "" || err == nil {
		return nil
	}
	b.recoveryKey, err = outfile.StoredPath(b.recoveryKey)
	if err != nil {
		return clierr.UsageError("--recovery-key: %w", err)
	}
	return nil
}

// repeat checks that the host's node is the one that this command would have created. If the flags differ from those of
// the earlier init, it applies them, provided that the node is the only member.
func (b *bootstrapper) repeat(sameFlags bool) error {
	existing := b.node
	if !b.configStartsWith(configHeaderPrefix+"init") || !b.allowsRegion(existing.Region) || b.nodeName() != existing.Node.ID {
		return fmt.Errorf("%s already contains node %s of region %s: start it with `%s`, or choose another directory "+
			"with --dir to create a new region", b.dir, existing.Node.ID, existing.Region.ID, b.startCommand())
	}
	if err := cmp.Or(node.RequireLog(existing.Node.Data), b.checkSameRootKey(), b.checkSameRecoveryKey()); err != nil {
		return err
	}
	b.neverStarted = node.CheckUnused(existing.Node.Data) == nil
	l, changed, err := b.reconfigured()
	if sameFlags { // the operator may have edited the file since, and only the files in place are not part of sameFlags
		changed = slices.DeleteFunc(changed, func(path string) bool {
			return path != "seal.path" && path != "access.root.secret"
		})
	}
	switch {
	case err != nil:
	case slices.Contains(changed, "backups.to"):
		err = b.checkNoBackups(&l.Config)
	case b.neverStarted:
		err = b.checkNoBackups(existing)
	}
	if err != nil || len(changed) == 0 {
		return err
	}
	members, err := node.KnownMembers(existing.Node.Data)
	if err != nil {
		return err
	}
	if len(members) > 1 {
		return fmt.Errorf("region %s has %d members, so init does not change %s any more: edit %s, then start the node "+
			"with `%s`", existing.Region.ID, len(members), strings.Join(changed, " and "), b.configFile, b.startCommand())
	}
	if err := b.checkStartable(&l.Config); err != nil {
		return err
	}
	b.warnIfRootSecretChanges(&l.Config)
	b.changed = true
	if err := b.writeConfig(l); err != nil {
		return err
	}
	b.warnAboutUnusedSecrets()
	return nil
}

// bootstrapFunc creates a region's CAs and the data directory of its first node, like node.Bootstrap.
type bootstrapFunc func(ctx context.Context, cfg node.Config, nodeKey, apiKey stdcrypto.PublicKey) error

// bootstrap writes everything that the first node needs, and its configuration last. A root key or root secret that is
// already in the directory is reused. The caller must have locked the staging directory.
func (h *host) bootstrap(ctx context.Context, l *nodeConfig, create bootstrapFunc) error {
	cfg := &l.Config
	node, errNode := h.stagedKey("node")
	api, errAPI := h.stagedKey("api")
	all := install.Files{cfg.Listen.Cluster.TLS.Key: node.PEM, cfg.Listen.API.TLS.Key: api.PEM}
	if path := filepath.Join(h.dir, rootSecretFile); !install.Exists(path) {
		all[path] = []byte(rand.Text() + rand.Text() + "\n")
	}
	if err := cmp.Or(errNode, errAPI); err != nil {
		return err
	}
	clusterConfig := nodeconfig.From(cfg)
	defer clusterConfig.NodeKey.Close()
	if h.recoveryKey == "" {
		if err := h.useRootKey(cfg, &clusterConfig); err != nil {
			return err
		}
		defer clusterConfig.Seal.Close()
	} else {
		if err := h.useRecoveryKey(&clusterConfig); err != nil {
			return err
		}
		defer clusterConfig.RecoveryKey.Close()
	}
	if err := h.writeFiles(cfg, all); err != nil {
		return err
	}
	if err := create(ctx, clusterConfig, node.Public(), api.Public()); err != nil {
		return err
	}
	return h.commitConfig(l)
}

// useRootKey copies or generates the root key of a new region, and opens it as c.Seal, which the caller must close.
func (h *host) useRootKey(cfg *config.Config, c *node.Config) (err error) {
	if err := os.RemoveAll(h.stagingPath(recoveryIDFile)); err != nil { // from an attempt with other flags
		return err
	}
	files := install.Files{}
	if path := h.suppliedRootKey(cfg); path != "" {
		files[cfg.Seal.Path], _, err = readRootKey(path)
	} else if !install.Exists(cfg.Seal.Path) {
		err = seal.GenerateFile(cfg.Seal.Path)
	}
	if err == nil {
		err = h.writeFiles(cfg, files)
	}
	if err == nil {
		c.Seal, err = seal.OpenFile(cfg.Seal.Path)
	}
	return err
}

// createFirstKey creates a key with the alias protocol.FirstAlias, unless that alias exists. An interruption between the two
// steps leaves a key without an alias.
func createFirstKey(ctx context.Context, s *cli.Session) error {
	_, err := s.Probe().Describe(ctx, protocol.FirstAlias)
	if clierr.ExitCode(err) != clierr.ExitNotFound {
		return err
	}
	k, err := s.CreateKey(ctx, kms.CreateKeyRequest{Description: protocol.FirstKeyDescription})
	if err == nil {
		_, err = s.CreateAlias(ctx, protocol.FirstAlias, k.ID)
	}
	return err
}

// createJoinToken returns a token with which two hosts can join.
func createJoinToken(ctx context.Context, s *cli.Session) (string, error) {
	token, err := s.CreateJoinToken(ctx, 2, false)
	return token.Token, err
}

// finish creates the first key and a join token, and adds them to view. When a completed init is repeated, it creates
// no key, because the operator may have deleted the alias, and a token only if it has changed the configuration: the
// output of a container that repeats init at each start would otherwise always hold a valid token.
func (b *bootstrapper) finish(ctx context.Context, s *cli.Session, view *nodeView) error {
	isFirst := install.Exists(b.stagingPath()) || b.neverStarted
	members, err := s.Members(ctx)
	if err == nil && len(members.Nodes) == 1 && (isFirst || b.changed) {
		view.Token, err = createJoinToken(ctx, s)
	}
	if err == nil && isFirst {
		view.Key = protocol.FirstAlias
		err = createFirstKey(ctx, s)
	}
	return err
}

// report prints the result of init. If the node is running, it first calls finish.
func (b *bootstrapper) report(ctx context.Context, s *cli.Session) error {
	view := b.view()
	if s != nil {
		if err := b.finish(ctx, s, &view); err != nil {
			return clierr.Wrap(ownNodeError(err),
				"the region was created; fix this and run init again to create its first key and join token: ")
		}
	}
	return b.Value(view, func(w io.Writer) {
		if b.Quiet {
			fmt.Fprintln(w, cmp.Or(view.Token, view.Config))
			return
		}
		view.write(w, b.dir)
		view.writeKeyAdvice(w)
		switch {
		case s == nil:
			fmt.Fprintf(w, "\nStart the node with: %s\nTo let other hosts join: meridian cluster token --uses 2\nTo "+
				"create a first key: meridian key create --alias %s\n", b.startCommand(), protocol.FirstAlias)
		case view.Token != "":
			fmt.Fprintf(w, "\nRun this on two more hosts within 15 minutes, adding --address HOST:\n\nmeridian join %s\n",
				view.Token)
		default:
			fmt.Fprintln(w, "\nTo let other hosts join: meridian cluster token")
		}
	})
}
