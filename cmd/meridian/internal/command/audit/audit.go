// Package audit is `meridian audit`: the verbs that read the audit trail, from the nodes or from their files.
package audit

import "github.com/spf13/cobra"

// NewCommand is `meridian audit`.
func NewCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "audit",
		Short: "Tell and prove who did what",
		Long: `Each node writes a line for each request that it answers, and for what the region does
itself. The lines are chained by hashes, which signed checkpoints vouch for.`,
		Example: "  meridian audit search --key alias/payments --since 24h",
	}
	c.AddCommand(newSearchCommand(), newTailCommand(), newCheckpointCommand(), newVerifyCommand())
	return c
}
