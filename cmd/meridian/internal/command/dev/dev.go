package dev

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/config"
)

// devOptions are the flags of `meridian dev`.
type devOptions struct {
	regions, nodes int
	pair           bool // pair the first two regions
	port           int
	hosts          []string      // names under which other hosts reach the API; empty for loopback only
	persist        string        // directory to keep; empty for a temporary one
	readyFile      string        // empty: none
	set            []string      // PATH=VALUE for every node
	restart        time.Duration // delay before a dead node is restarted; 0 for never
	command        []string      // program to run; dev exits when it does
	aws            bool          // give the program the access key for the AWS API too
}

// NewCommand is `meridian dev`.
func NewCommand() *cobra.Command {
	var o devOptions
	c := &cobra.Command{
		Use:   "dev [flags] [-- COMMAND [ARGUMENT...]]",
		Short: "Run complete regions on this machine for development",
		Long: `Runs real servers as separate processes on 127.0.0.1, with a fixed access key and
a key named alias/demo. Ctrl-C stops them all. With -- COMMAND, it runs COMMAND
with the endpoint and access key in its environment, and exits with its exit code.
Several regions are linked, so that "meridian key replica add" works between them.
--pair also pairs the first two, which then share all keys and users.
The servers also serve the AWS KMS API: see "meridian dev env --aws". COMMAND's
AWS KMS calls go to them, but it keeps its AWS credentials unless you pass --aws.

Data is stored in a temporary directory and deleted on exit, unless you pass
--persist. Do not use this in production: the access key is public.

To stop one server, kill its process: --ready-file lists each server's "pid" and
"data" directory. --restart starts it again after a delay. To do that by hand, run
"meridian server --config DATA/../../NODE.yaml" with the same --set flags, and
stop that process yourself.

In a container, pass --host with the container's name, so that a published port
and other containers reach the API. Everyone who can connect then has root access.`,
		Example: `  meridian dev
  meridian dev -- aliyun kms Encrypt --KeyId alias/demo --Plaintext aGVsbG8=
  meridian dev --regions 2 --pair
  meridian dev --nodes 3 --regions 2 --persist ./state`,
		Args: func(c *cobra.Command, args []string) error {
			before := c.ArgsLenAtDash()
			if before < 0 {
				before = len(args)
			}
			if before > 0 {
				if len(cli.Suggestions(c, args[0])) > 0 {
					return cli.UnknownCommand(c, args[0])
				}
				return fmt.Errorf(
					"unknown command %q for %q; to run a program, put it after --", args[0], c.CommandPath(),
				)
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			o.command = args
			if c.ArgsLenAtDash() == 0 && len(args) == 0 {
				return clierr.UsageError("no command after --")
			}
			if err := o.check(); err != nil {
				return err
			}
			ctx, stop := process.Interruptible(c.Context())
			defer stop()
			return runDev(ctx, o, c.OutOrStdout(), c.ErrOrStderr())
		},
	}
	f := c.Flags()
	f.IntVar(&o.nodes, "nodes", 1, "number of servers in each region")
	f.IntVar(&o.regions, "regions", 1, "regions")
	f.BoolVar(&o.pair, "pair", false, "pair the first two regions, so that either can be lost")
	f.IntVar(
		&o.port, "port", 0,
		"first port of a consecutive range, four per server (default 9410, or free ports with "+
			"--ready-file or a command)",
	)
	f.StringSliceVar(&o.hosts, "host", nil,
		"serve the API on all addresses, with a certificate for this `NAME` and localhost; may be repeated")
	f.StringVar(&o.persist, "persist", "", "keep the data in this `DIR`, and reuse any data that is already there")
	f.StringVar(
		&o.readyFile, "ready-file", "",
		"write `FILE` (JSON: endpoints, CA, access key, processes) once every server can decrypt",
	)
	f.StringArrayVar(&o.set, "set", nil, "set a configuration value on every server, as `PATH=VALUE`; may be repeated")
	f.DurationVar(&o.restart, "restart", 0, "restart a server this long after it dies (default: do not restart)")
	f.BoolVar(&o.aws, "aws", false, "replace COMMAND's AWS credentials and region with those of the dev instance")
	c.AddCommand(newDevEnvCommand(), newDevSnippetsCommand())
	return c
}

// check validates the flags before anything is started.
func (o *devOptions) check() error {
	if o.nodes < 1 || o.nodes > 9 {
		return clierr.UsageError("--nodes is %d; it must be 1 to 9", o.nodes)
	}
	if o.regions < 1 || o.regions > 9 {
		return clierr.UsageError("--regions is %d; it must be 1 to 9", o.regions)
	}
	if o.pair && o.regions < 2 {
		return clierr.UsageError("--pair needs two regions: add --regions 2")
	}
	if o.pair && o.setsPeers() {
		return clierr.UsageError("--pair cannot be used with --set peers, which keeps dev from linking the regions")
	}
	if o.port < 0 || o.port > 65535 {
		return clierr.UsageError("--port is %d; a port is a number up to 65535", o.port)
	}
	for _, host := range o.hosts {
		if !config.ValidHost(host) {
			return clierr.UsageError("--host is %q; it must be a host name or an address that clients use, "+
				"without a port", host)
		}
	}
	if o.aws && len(o.command) == 0 {
		return clierr.UsageError("--aws needs a command after --; for a shell, use meridian dev env --aws")
	}
	if o.restart < 0 {
		return clierr.UsageError("--restart cannot be negative")
	}
	return nil
}

// setsPeers reports whether --set configures the peers of the regions.
func (o *devOptions) setsPeers() bool {
	return slices.ContainsFunc(o.set, func(s string) bool { return strings.HasPrefix(s, "peers") })
}
