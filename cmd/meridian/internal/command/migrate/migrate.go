package migrate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/remote"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/signin"
	"meridian/cmd/meridian/internal/target"
	"meridian/crypto"
)

// NewCommand is `meridian migrate`.
func NewCommand(users UserCheck) *cobra.Command {
	c := &cobra.Command{
		Use:   "migrate",
		Short: "Move wrapped data keys in bulk: within a region, or from another, Vault or AWS KMS",
		Long: `Moves data keys in bulk. The source region decrypts each ciphertext, and the
destination region encrypts it again. In transit, data keys are encrypted under
a transport key of the destination, so the migration client never sees one in
plaintext unless you pass --allow-plaintext or verify --open.

If --from and --to name the same region, rows move to the newest version of their
key, or as --map says. That finishes a rotation. Only verify then sees plaintext.

A run keeps a journal next to its output. If a run is killed at any point, run
the same command again to resume it. No row is lost or duplicated.` + externalHelp,
		Example: `  meridian migrate plan keys.jsonl --from cn-local-1 --to cn-local-2
  meridian migrate run keys.jsonl --out keys2.jsonl --from cn-local-1 --to cn-local-2
  meridian migrate verify keys.jsonl --out keys2.jsonl --from cn-local-1 --to cn-local-2`,
	}
	c.AddCommand(
		newPlanCommand(users), newRunCommand(users), newStatusCommand(), newVerifyCommand(), newRollbackCommand(),
		newReportCommand(),
	)
	return c
}

// regionFlags name the source and destination region and say how to reach them.
type regionFlags struct {
	regionsFile      string
	from, to         string
	signature        string
	timeout          time.Duration
	instanceMetadata bool

	// isCredential recognizes the variables of an external source, to withhold them from a program. It may be nil.
	isCredential func(name, value string) bool
	keySources   map[string]string // region id -> origin of its access key, for error messages
	secrets      []crypto.Secret   // of both access keys, or the path of a token, to withhold them from a program
	source       *target.Target    // set once that region is open
	destination  *target.Target    // likewise
	fromFile     []*target.Target  // what regionsFile has said of the regions fromFileIDs
	fromFileIDs  []string
	startTimeout time.Duration // overrides remote.DefaultStartTimeout if positive
}

func (f *regionFlags) addTo(c *cobra.Command) {
	f.addAccessTo(c)
	c.Flags().StringVar(&f.from, "from", "", "`ID` of the source region, or vault:MOUNT/KEY, or aws:REGION")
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
	fl.BoolVar(
		&f.instanceMetadata, "aws-instance-metadata", false,
		"ask EC2's instance metadata service for the credentials of a source aws:REGION, if there are no others",
	)
}

// check rejects a missing source or destination, and the flags that do not fit the source.
func (f *regionFlags) check(c *cobra.Command) error {
	if f.from == "" || f.to == "" {
		return clierr.UsageError("both regions are required: --from ID --to ID; they may be the same")
	}
	return f.checkExternal(c)
}

// isWithinRegion reports whether the source is also the destination.
func (f *regionFlags) isWithinRegion() bool { return f.from != "" && f.from == f.to }

// open returns a client for each of the regions. A client holds no connection before its first call.
func (f *regionFlags) open(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, ids ...string,
) ([]*remote.Region, error) {
	targets, err := f.targets(ctx, c, ids...)
	if errors.Is(err, target.ErrNoEndpoint) && len(ids) > 1 {
		return nil, clierr.UsageError(
			"run this command on a host of a region that trusts the other one (meridian region trust), pass --regions " +
				"FILE that describes both, or start a dev instance that runs them",
		)
	}
	if err != nil {
		return nil, err
	}
	regions := make([]*remote.Region, len(ids))
	for i, id := range ids {
		regions[i], err = f.newRegion(id, targets[i], p)
		if err != nil {
			return nil, err
		}
	}
	return regions, nil
}

// startContext limits the calls before the first row.
func (f *regionFlags) startContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, cmp.Or(f.startTimeout, remote.DefaultStartTimeout))
}

// identify detects which regions run Meridian, and checks that they have the ids that the user gave.
func (f *regionFlags) identify(ctx context.Context, regions ...*remote.Region) error {
	for _, r := range regions {
		switch err := r.Identify(ctx); {
		case errors.Is(err, remote.ErrAnotherRegion):
			return clierr.UsageError("%w", err)
		case err != nil:
			return f.callError(err)
		}
	}
	return nil
}

// targets finds the endpoints and credentials of regions. The parts of a loop read --regions once, as a pipe requires.
func (f *regionFlags) targets(ctx context.Context, c *cobra.Command, ids ...string) ([]*target.Target, error) {
	if slices.Equal(ids, f.fromFileIDs) {
		return f.fromFile, nil
	}
	flags := target.ClientFlags{RegionsFile: f.regionsFile, Signature: f.signature, Timeout: f.timeout}
	targets, err := cli.NewResolver(&flags, c.InOrStdin()).Targets(ctx, ids...)
	if err == nil && f.regionsFile != "" {
		f.fromFile = targets
		f.fromFileIDs = ids
	}
	return targets, err
}

// newRegion returns the client for one region and remembers its credentials.
func (f *regionFlags) newRegion(id string, t *target.Target, p *cliout.Printer) (*remote.Region, error) {
	if f.keySources == nil {
		f.keySources = map[string]string{}
	}
	f.keySources[id] = t.KeySource
	f.secrets = append(f.secrets, t.Secret)
	if t.Workload != nil {
		sessionDir := target.Getenv(signin.DirVariable)
		f.secrets = append(f.secrets, crypto.Secret(t.Workload.TokenFile), crypto.Secret(sessionDir))
	}
	r, err := remote.NewRegion(id, t.Config)
	if err != nil {
		return nil, clierr.UsageError("%w", err)
	}
	if id == f.from {
		f.source = t
	}
	if id == f.to {
		f.destination = t
	}
	r.NativeKeyRef = func(ctx context.Context, arn string) (string, error) {
		s, err := (&cli.Session{Printer: p}).WithTarget(t)
		if err != nil {
			return "", err
		}
		defer s.Client.Close()
		return s.NativeKeyRef(ctx, arn)
	}
	f.setUp(r.Service, p)
	return r, nil
}

// setUp gives one side of a migration its timeout and its warning.
func (f *regionFlags) setUp(s *remote.Service, p *cliout.Printer) {
	s.StartTimeout = cmp.Or(f.startTimeout, remote.DefaultStartTimeout)
	s.OnUnresponsive = warnUnresponsive(p)
}
