package cli

import (
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
)

// A reason loses its quotes on its way through ssh, and its later words then become arguments. In a command that takes
// a list, such a word can name an object that was not meant, as in: key delete alias/old --reason replaces alias/new.

const (
	reasonAtAnnotation   = "meridian-reason-at" // the number of positional arguments before --reason
	revocationAnnotation = "meridian-revocation"
)

// lostQuotesAdvice ends an error about an argument that may be a word of the reason.
const lostQuotesAdvice = "the reason may have lost its quotes, as it does through ssh"

// MarkRevocation keeps a command from being refused for arguments on both sides of --reason. The command must call
// SplitAtReason instead.
func MarkRevocation(c *cobra.Command) { setAnnotation(c, revocationAnnotation, "true") }

// SplitAtReason returns the arguments that the user certainly meant. If a list of arguments goes on after --reason, or
// a word follows the reason although --tag selects the list, it returns only those before --reason, and a usage error.
func SplitAtReason(c *cobra.Command, args []string) (meant []string, _ error) {
	at, hasReason := reasonPosition(c)
	if !hasReason || at >= len(args) {
		return args, nil
	}
	isInList := at > 0 && argumentPlaceholder(c, at) == argumentPlaceholder(c, at-1)
	isTagged := at == 0 && c.Flags().Changed("tag") && argumentPlaceholder(c, 1) == "KEY"
	// After another flag, only a key counts, because the files of "key retire --census" are arguments too.
	mayBeReason := FollowsFlag(c, at, "reason") || isInList && slices.ContainsFunc(args[at:], IsFullKeyRef)
	if !mayBeReason || !isInList && !isTagged {
		return args, nil
	}
	return args[:at], clierr.UsageError("%q follows --reason, and no argument from there on was used: %s; "+
		"put the whole list on one side of --reason, and quote the reason", args[at], lostQuotesAdvice)
}

// reasonPosition returns the number of positional arguments before --reason.
func reasonPosition(c *cobra.Command) (at int, hasReason bool) {
	at, err := strconv.Atoi(c.Annotations[reasonAtAnnotation])
	return at, err == nil
}
