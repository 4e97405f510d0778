package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/devregion"
)

// NewDemoCommand is `meridian demo`.
func NewDemoCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "demo",
		Short: "Run a demo that migrates data keys, pairs two regions, and survives the loss of one",
		Long: `Starts two regions of three nodes each on this machine, and then:

  - generates a data key in the first region and encrypts data with it
  - re-encrypts the data key in the second region
  - kills the second region's leader with kill -9
  - decrypts the data key on a surviving node and reads the data back
  - moves 1000 data keys in bulk, as "meridian migrate" does, without seeing any
    in plaintext, and has both regions verify that they are unchanged
  - pairs the regions, and starts an application as an ordinary user
  - kills all of the first region, while the application goes on encrypting and
    decrypting without a failed call

Each step is checked and printed with its region, node and duration.
The exit code is 0 only if every step passes. The demo leaves nothing behind.`,
		Example: `  meridian demo`,
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := process.Interruptible(c.Context())
			defer stop()
			err := runDemo(ctx, c.OutOrStdout())
			if err != nil && ctx.Err() != nil {
				return clierr.Fail(clierr.ExitInterrupted, errors.New("the demo was interrupted"))
			}
			return err
		},
	}
}

// runDemo starts two regions, runs the demo's steps, and cleans up.
func runDemo(ctx context.Context, out io.Writer) (err error) {
	dir, err := os.MkdirTemp("", "meridian-demo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	cluster, err := prepareServers(devregion.Options{Dir: dir, Regions: 2, Nodes: 3})
	if err != nil {
		return err
	}
	defer cluster.stop(os.Stderr)
	d := &demo{servers: cluster, out: out}
	fmt.Fprintf(
		out, "meridian %s demo: two regions of three nodes each.\nEvery node is a separate process on 127.0.0.1.\n\n",
		process.Version(),
	)
	stepStart := time.Now()
	startCtx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if err := d.start(startCtx); err != nil {
		return err
	}
	fmt.Fprintf(out, "Started all six nodes in %.1f s.\n\n", time.Since(stepStart).Seconds())
	d.printHeader()
	if err := d.runSteps(ctx); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nAll %d steps passed in %.1f s.\n", d.steps, time.Since(stepStart).Seconds())
	return nil
}
