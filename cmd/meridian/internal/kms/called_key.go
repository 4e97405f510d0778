package kms

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// CalledKeyWarning says that a key is still called although it is about to be lost, and what to do. The commands name
// their region, because the status screen and the console show several.
func CalledKeyWarning(k protocol.CalledKey) string {
	state := "pending deletion"
	actor := ""
	if k.Deleted {
		state = "deleted"
		actor = " as root"
	}
	return fmt.Sprintf(
		"key %s is %s but still called: %s rejected, the last at %s. The key and its data can be lost from %s. "+
			"Find the caller (meridian audit search --key %[1]s --outcome refused --since 24h --region %[6]s). "+
			"If the deletion is unintended, undo it%s (%s). Otherwise stop the caller",
		k.KeyID,
		state,
		cliout.FormatCount(uint64(k.Calls), "call was", "calls were"),
		k.LastCall.UTC().Format(time.RFC3339),
		k.PurgeAt.UTC().Format(time.DateOnly),
		k.Region,
		actor,
		strings.Join(undeleteCommands(k), "; "),
	)
}

// undeleteCommands returns the commands that make a key usable again. A deletion is undone in the scope in which it was
// made.
func undeleteCommands(k protocol.CalledKey) []string {
	command := func(verb, scope, region string) string {
		return "meridian key " + verb + " " + k.KeyID + scope + " --region " + region
	}
	primary := cmp.Or(k.PrimaryRegion, k.Region)
	scope := ""
	switch k.Scope {
	case protocol.DeletedHere:
		scope = " --here"
	case protocol.DeletedEverywhere:
		scope = " --everywhere"
	}
	commands := []string{command("undelete", scope, primary), command("enable", scope, primary)}
	if !k.Deleted || k.Scope != protocol.DeletedEverywhere {
		return commands
	}
	// After the waiting period, each region restores its own copy, and that copy is then disabled.
	var restores []string
	for _, region := range slices.Compact([]string{primary, k.Region}) {
		restores = append(restores, command("undelete", " --here", region))
		commands = append(commands, command("enable", " --here", region))
	}
	return append(restores, commands...)
}

// ExplainMissingKey returns the error of a key's lookup. It appends the CalledKeyWarning if ref is the id or ARN of a
// deleted key that is still called, and if the caller may see the region's status.
func (c *Client) ExplainMissingKey(ctx context.Context, ref string, failure error) error {
	if !HasErrorCode(failure, protocol.CodeForbiddenKeyNotFound) {
		return failure
	}
	status, err := c.Probe().DescribeStatus(ctx)
	if err != nil { // the warning is only an addition, and its permission is rare
		return failure
	}
	if k := protocol.FindCalledKey(status.Members, path.Base(ref)); k != nil {
		return fmt.Errorf("%w. However, %s", failure, CalledKeyWarning(*k))
	}
	return failure
}
