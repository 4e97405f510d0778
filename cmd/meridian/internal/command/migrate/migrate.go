package migrate

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/migrate/remote"
	"meridian/crypto"
)

// NewCommand is `meridian migrate`.
func NewCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "migrate",
		Short: "Move wrapped data keys from one region to another, in bulk",
		Long: `Moves data keys in bulk. The source region decrypts each ciphertext, and the
destination region encrypts it again. In transit, data keys are encrypted under
a transport key of the destination, so the migration client never sees one in
plaintext unless you pass --allow-plaintext or verify --open.

A run keeps a journal next to its output. If a run is killed at any point, run
the same command again to resume it. No row is lost or duplicated.`,
		Example: `  meridian migrate plan keys.jsonl --from cn-local-1 --to cn-local-2
  meridian migrate run keys.jsonl --out keys2.jsonl --from cn-local-1 --to cn-local-2
  meridian migrate verify keys.jsonl --out keys2.jsonl --from cn-local-1 --to cn-local-2`,
	}
	c.AddCommand(
		newPlanCommand(), newRunCommand(), newStatusCommand(), newVerifyCommand(), newRollbackCommand(),
		newReportCommand(),
	)
	return c
}

// regionFlags name the source and destination region and say how to reach them.
type regionFlags struct {
	regionsFile string
	from, to    string
	signature   string
	timeout     time.Duration

	keySources   map[string]string // region id -> origin of its access key, for error messages
	secrets      []crypto.Secret   // of both access keys, or the path of a token, to withhold them from a program
	startTimeout time.Duration     // overrides remote.DefaultStartTimeout if positive
}

func (f *regionFlags) addTo(c *cobra.Command) {
	f.addAccessTo(c)
	c.Flags().StringVar(&f.from, "from", "", "`ID` of the source region")
	c.Flags().StringVar(&f.to, "to", "", "`ID` of the destination region")
}

// addAccessTo declares the flags that say how to reach a region.
func (f *regionFlags) addAccessTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(
		&f.regionsFile, "regions", "",
		"YAML or JSON `FILE` that describes the regions, such as a ready file (default: this host's region and the "+
			"regions it trusts, or the dev instance)",
	)
	fl.StringVar(&f.signature, "signature", "v3", "request signature `SCHEME`: v3, v1 or v1-sha256")
	fl.DurationVar(&f.timeout, "timeout", client.DefaultTimeout, "timeout for each attempt on a node")
}

// open returns the clients for both regions.
func (f *regionFlags) open(ctx context.Context, c *cobra.Command) (from, to *remote.Region, err error) {
	switch {
	case f.from == "" || f.to == "":
		return nil, nil, clierr.UsageError("both regions are required: --from ID --to ID")
	case f.from == f.to:
		return nil, nil, clierr.UsageError("--from and --to must be different regions")
	}
	targets, err := f.targets(ctx, c, f.from, f.to)
	if errors.Is(err, cli.ErrNoEndpoint) {
		return nil, nil, clierr.UsageError(
			"run this command on a host of a region that trusts the other one (meridian region " +
				"trust), pass --regions " +
				"FILE that describes both, or start a dev instance that runs them",
		)
	}
	if err != nil {
		return nil, nil, err
	}
	from, err = f.newRegion(f.from, targets[0])
	if err != nil {
		return nil, nil, err
	}
	to, err = f.newRegion(f.to, targets[1])
	if err != nil {
		from.Close()
	}
	return from, to, err
}

// targets finds the endpoints and credentials of regions.
func (f *regionFlags) targets(ctx context.Context, c *cobra.Command, ids ...string) ([]*cli.Target, error) {
	flags := cli.ClientFlags{RegionsFile: f.regionsFile, Signature: f.signature, Timeout: f.timeout}
	return flags.Targets(ctx, c.InOrStdin(), ids...)
}

// newRegion returns the client for one region and remembers its credentials.
func (f *regionFlags) newRegion(id string, t *cli.Target) (*remote.Region, error) {
	if f.keySources == nil {
		f.keySources = map[string]string{}
	}
	f.keySources[id] = t.KeySource
	f.secrets = append(f.secrets, t.Secret)
	if t.Workload != nil {
		f.secrets = append(f.secrets, crypto.Secret(t.Workload.TokenFile))
	}
	r, err := remote.NewRegion(id, t.Config)
	if err != nil {
		return nil, clierr.UsageError("%w", err)
	}
	if f.startTimeout > 0 {
		r.StartTimeout = f.startTimeout
	}
	return r, nil
}
