package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/nodeconfig"
	"meridian/crypto"
	"meridian/crypto/seal"
)

const (
	defaultAccount = "100000000000001"
	firstAlias     = "alias/default"
)

// bootstrapper implements `meridian init`: it makes this host the first node of a new region.
type bootstrapper struct {
	host
	region, account string
}

// NewInitCommand returns the `meridian init` command.
func NewInitCommand(server ServerFunc) *cobra.Command {
	b := &bootstrapper{host: host{server: server}}
	c := &cobra.Command{
		Use:   "init --address HOST",
		Short: "Create a region with this host as its first node",
		Long: `Creates the region's CAs, root key and access key, and this node's certificates and
configuration. It then starts the node, waits until the node can decrypt, creates a
first key (` + firstAlias + `), and prints the command that joins two more hosts.

` + startHelp,
		Example: "  meridian init --address 10.0.1.11 --region cn-hangzhou-self",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if b.address == "" {
				return clierr.UsageError(
					"the address at which other hosts reach this one is required: meridian init --address HOST")
			}
			return b.run(c, b.write, b.report)
		},
	}
	b.addFlags(c)
	c.Flags().StringVar(&b.region, "region", "",
		"permanent `ID` of the region, which every ciphertext contains (default: generated, such as region-k3x9qa)")
	c.Flags().StringVar(&b.account, "account", defaultAccount, "`ID` of the account, as used in ARNs")
	return c
}

// write creates all files of the new region, unless an interrupted run of the same command has already done so.
func (b *bootstrapper) write(ctx context.Context) error {
	if b.isResuming("init", b.region, b.account) && install.Exists(b.stagingPath("node.key")) {
		return nil
	}
	if b.node != nil {
		return fmt.Errorf("%s already contains node %s of region %s: start it with `%s`, or choose another directory "+
			"with --dir to create a new region", b.dir, b.node.Node.ID, b.node.Region.ID, b.startCommand())
	}
	// The default name is random, because two regions with the same name could not transfer data keys to each other.
	region := cmp.Or(b.region, "region-"+strings.ToLower(rand.Text()[:6]))
	if !crypto.ValidRegion(region) {
		return clierr.UsageError("--region %q: use 1 to %d lower-case letters, digits or hyphens",
			region, crypto.MaxRegionBytes)
	}
	l, err := b.buildConfig(b.nodeName(), "region.id="+region, "region.account="+b.account, "access.root.id=root")
	if err == nil {
		err = cmp.Or(cluster.CheckUnused(l.Config.Node.Data), b.checkStartable(&l.Config))
	}
	if err != nil {
		return err
	}
	release, err := b.lockStaging()
	if err != nil {
		return err
	}
	defer release()
	if err := b.bootstrap(ctx, &l.Config); err != nil {
		return err
	}
	return b.commitConfig(l)
}

// bootstrap writes everything that the first node needs except its configuration. A root key or root secret that is
// already in the directory is reused.
func (b *bootstrapper) bootstrap(ctx context.Context, cfg *config.Config) error {
	node, errNode := b.stagedKey("node")
	api, errAPI := b.stagedKey("api")
	all := install.Files{cfg.Listen.Cluster.TLS.Key: node.PEM, cfg.Listen.API.TLS.Key: api.PEM}
	if path := filepath.Join(b.dir, "root.secret"); !install.Exists(path) {
		all[path] = []byte(rand.Text() + rand.Text() + "\n")
	}
	var err error
	if b.rootKey != "" {
		all[cfg.Seal.Path], _, err = b.readRootKey(ctx)
	} else if !install.Exists(cfg.Seal.Path) {
		err = seal.GenerateFile(cfg.Seal.Path)
	}
	if err = cmp.Or(errNode, errAPI, err); err == nil {
		err = all.Write()
	}
	nodeConfig := nodeconfig.From(cfg)
	if err == nil {
		nodeConfig.Seal, err = seal.OpenFile(cfg.Seal.Path)
	}
	if err != nil {
		return err
	}
	defer nodeConfig.Seal.Close()
	return cluster.Bootstrap(ctx, nodeConfig, node.Public(), api.Public())
}

// createFirstKey creates a key with the alias firstAlias, unless that alias exists. An interruption between the two
// steps leaves a key without an alias.
func createFirstKey(ctx context.Context, s *cli.Session) error {
	_, err := s.Send(ctx, protocol.ActionDescribeKey, map[string]string{"KeyId": firstAlias}, nil)
	if clierr.ExitCode(err) != clierr.ExitNotFound {
		return err
	}
	var created struct{ KeyMetadata struct{ KeyId string } }
	_, err = s.Send(ctx, protocol.ActionCreateKey, map[string]string{"Description": "the region's first key"}, &created)
	if err == nil {
		params := map[string]string{"KeyId": created.KeyMetadata.KeyId, "AliasName": firstAlias}
		_, err = s.Send(ctx, protocol.ActionCreateAlias, params, nil)
	}
	return err
}

// createJoinToken returns a token with which two hosts can join.
func createJoinToken(ctx context.Context, s *cli.Session) (string, error) {
	var response struct{ Token string }
	_, err := s.CallMeridian(ctx, protocol.ActionCreateJoinToken, map[string]string{"Uses": "2"}, &response)
	return response.Token, err
}

// report prints the result of init. If the node is running, it first creates a join token and the first key.
func (b *bootstrapper) report(ctx context.Context, s *cli.Session) error {
	view := b.view()
	if s != nil {
		token, err := createJoinToken(ctx, s)
		if err == nil {
			err = createFirstKey(ctx, s)
		}
		if err != nil {
			return clierr.Wrap(err,
				"the region was created; run the same command again to create its first key and join token: ")
		}
		view.Token = token
		view.Key = firstAlias
	}
	return b.Value(view, func(w io.Writer) {
		if b.Quiet {
			fmt.Fprintln(w, cmp.Or(view.Token, view.Config))
			return
		}
		view.write(w, b.dir)
		fmt.Fprintf(w, "\n! Keep a copy of %s outside these hosts: without it, every key in the region is lost.\n\n",
			view.RootKeyFile)
		if s == nil {
			fmt.Fprintf(w, "Start the node with: %s\nTo let other hosts join: meridian cluster token --uses 2\nTo "+
				"create a first key: meridian key create --alias %s\n", b.startCommand(), firstAlias)
			return
		}
		fmt.Fprintf(w, "Run this on two more hosts within 15 minutes, adding --address HOST:\n\nmeridian join %s\n",
			view.Token)
	})
}
