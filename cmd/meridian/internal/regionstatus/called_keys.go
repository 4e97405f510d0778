package regionstatus

import (
	"fmt"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// maxNamedCalledKeys is how many called keys get a problem of their own.
const maxNamedCalledKeys = 3

// addCalledKeys warns of keys that are still called although they are pending deletion or deleted. That does not change
// the region's state, because the deletion may be intended.
func (r *Status) addCalledKeys(members []*member) {
	var reports []protocol.MemberStatus
	atLeast := ""
	for _, m := range members {
		reports = append(reports, m.MemberStatus)
		if m.Status != nil && len(m.Status.CalledKeys) >= protocol.MaxCalledKeys {
			atLeast = "at least "
		}
	}
	r.CalledKeys = protocol.CalledKeysOf(reports)
	named := min(len(r.CalledKeys), maxNamedCalledKeys)
	for _, k := range r.CalledKeys[:named] {
		r.addProblem(runbookCalledKey, kms.CalledKeyWarning(k))
	}
	if rest := r.CalledKeys[named:]; len(rest) > 0 {
		r.addProblem(runbookCalledKey, fmt.Sprintf(
			"%s%s pending deletion or deleted but still called, and can be lost from %s or later. "+
				"To list all: meridian status --output json",
			atLeast,
			cliout.FormatCount(uint64(len(rest)), "more key is", "more keys are"),
			rest[0].PurgeAt.UTC().Format(time.DateOnly),
		))
	}
}
