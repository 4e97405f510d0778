// Package audit implements `meridian audit`, the commands that read and verify the audit log.
//
// `search` (searchRun) and `tail` (tailRun) page through the API action SearchAuditTrail with a Pager. The server
// merges the logs of all members. `checkpoint` fetches signed checkpoints for the auditor to keep, and `verify` checks
// copies of the log files against them without a server.
//
// A result can be incomplete. The commands report unreachable nodes and gaps in the log on stderr, and unreachable
// nodes and corrupt records also in the exit code, except under `tail --follow`.
package audit

import "github.com/spf13/cobra"

// NewCommand returns `meridian audit` with its subcommands.
func NewCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "audit",
		Short: "Search and verify the audit log",
		Long: `Each node writes an audit record for every request that it serves and for every
action that the region takes itself. The records form a hash chain, which is
authenticated by signed checkpoints.`,
		Example: "  meridian audit search --key alias/payments --since 24h",
	}
	c.AddCommand(newSearchCommand(), newTailCommand(), newCheckpointCommand(), newVerifyCommand())
	return c
}
