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
	"meridian/cmd/meridian/internal/config"
	"meridian/crypto"
	"meridian/crypto/seal"
)

const (
	defaultAccount = "100000000000001"
	firstAlias     = "alias/default"
)

// founder is the host on which a region begins.
type founder struct {
	host
	region, account string
}

// NewInitCommand is `meridian init`.
func NewInitCommand(server Server) *cobra.Command {
	f := &founder{host: host{server: server}}
	c := &cobra.Command{
		Use:   "init --address HOST",
		Short: "Make a new region, with this host as its first node",
		Long: `Makes the region's authorities, root key and access key, and this node's certificates and
configuration. Then it starts the node, waits until it can decrypt, makes a first key
(` + firstAlias + `), and prints the line with which two more hosts join.

` + howItStarts,
		Example: "  meridian init --address 10.0.1.11 --region cn-hangzhou-self",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if f.address == "" {
				return cli.UsageError("how do other hosts reach this one? meridian init --address HOST")
			}
			return f.run(c, f.write, f.report)
		},
	}
	f.addFlags(c)
	c.Flags().StringVar(&f.region, "region", "", "`ID` of the region, for good: every ciphertext names it (default: a new one, such as region-k3x9qa)")
	c.Flags().StringVar(&f.account, "account", defaultAccount, "`ID` of the account, as in ARNs")
	return c
}

func (f *founder) write(ctx context.Context) error {
	if f.begin("init", f.region, f.account) && exists(f.staging("node.key")) {
		return nil
	}
	if f.node != nil {
		return fmt.Errorf("%s has node %s of region %s already: start it with `%s`; for a new region name another folder with --dir", f.dir, f.node.Node.ID, f.node.Region.ID, f.startLine())
	}
	// Two regions of one name could not move data keys to each other.
	region := cmp.Or(f.region, "region-"+strings.ToLower(rand.Text()[:6]))
	if !crypto.ValidRegion(region) {
		return cli.UsageError("--region %q: take 1 to %d lower-case letters, digits or hyphens", region, crypto.MaxRegionBytes)
	}
	l, err := f.compose(f.nodeName(), "region.id="+region, "region.account="+f.account, "access.root.id=root")
	if err == nil {
		err = cmp.Or(cluster.Unused(l.Config.Node.Data), f.check(&l.Config))
	}
	if err != nil {
		return err
	}
	release, err := f.stage()
	if err != nil {
		return err
	}
	defer release()
	if err := f.found(ctx, &l.Config); err != nil {
		return err
	}
	return f.commit(l)
}

// found writes all but the configuration. A root key or a secret that lies in the folder is taken.
func (f *founder) found(ctx context.Context, cfg *config.Config) error {
	node, errNode := f.stagedKey("node")
	api, errAPI := f.stagedKey("api")
	all := files{cfg.Listen.Cluster.TLS.Key: node.text, cfg.Listen.API.TLS.Key: api.text}
	if path := filepath.Join(f.dir, "root.secret"); !exists(path) {
		all[path] = []byte(rand.Text() + rand.Text() + "\n")
	}
	var err error
	if f.rootKey != "" {
		all[cfg.Seal.Path], _, err = f.readRootKey(ctx)
	} else if !exists(cfg.Seal.Path) {
		err = seal.GenerateFile(cfg.Seal.Path)
	}
	if err = cmp.Or(errNode, errAPI, err); err == nil {
		err = all.write()
	}
	member := cfg.Member()
	if err == nil {
		member.Seal, err = seal.OpenFile(cfg.Seal.Path)
	}
	if err != nil {
		return err
	}
	defer member.Seal.Close()
	return cluster.Found(ctx, member, node.Public(), api.Public())
}

// makeFirstKey makes it unless an init that was broken off has.
func makeFirstKey(ctx context.Context, s *cli.Session) error {
	_, err := s.Send(ctx, protocol.ActionDescribeKey, map[string]string{"KeyId": firstAlias}, nil)
	if cli.ExitOf(err) != cli.ExitNotFound {
		return err
	}
	var made struct{ KeyMetadata struct{ KeyId string } }
	_, err = s.Send(ctx, protocol.ActionCreateKey, map[string]string{"Description": "the region's first key"}, &made)
	if err == nil {
		_, err = s.Send(ctx, protocol.ActionCreateAlias, map[string]string{"KeyId": made.KeyMetadata.KeyId, "AliasName": firstAlias}, nil)
	}
	return err
}

func inviteTwo(ctx context.Context, s *cli.Session) (string, error) {
	var answer struct{ Token string }
	_, err := s.CallOwn(ctx, protocol.ActionCreateJoinToken, map[string]string{"Uses": "2"}, &answer)
	return answer.Token, err
}

// report makes the first key and the token, where the node runs.
func (f *founder) report(ctx context.Context, s *cli.Session) error {
	view := f.view()
	if s != nil {
		token, err := inviteTwo(ctx, s)
		if err == nil {
			err = makeFirstKey(ctx, s)
		}
		if err != nil {
			return cli.FailAfter(err, "the region is made, and the same command goes on to its first key and token: ")
		}
		view.Token = token
		view.Key = firstAlias
	}
	return f.Value(view, func(w io.Writer) {
		if f.Quiet {
			fmt.Fprintln(w, cmp.Or(view.Token, view.Config))
			return
		}
		view.write(w, f.dir)
		fmt.Fprintf(w, "\n! Keep a copy of %s away from these hosts: without it every key of the region is lost.\n\n", view.RootKeyFile)
		if s == nil {
			fmt.Fprintf(w, "Start it with: %s\nFor other hosts to join: meridian cluster token --uses 2\nFor a first key: meridian key create --alias %s\n", f.startLine(), firstAlias)
			return
		}
		fmt.Fprintf(w, "On two more hosts, within 15 minutes, with --address HOST behind it:\n\nmeridian join %s\n", view.Token)
	})
}
