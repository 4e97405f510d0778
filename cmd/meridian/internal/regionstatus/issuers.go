package regionstatus

import (
	"fmt"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// addIssuerProblems reports each issuer whose keys a member cannot update or partly skips, once, with the oldest
// failure. That does not change the region's state, because the region itself works.
func (r *Status) addIssuerProblems(members []*member) {
	var ids []string
	oldest := map[string]protocol.IssuerProblem{}
	nodes := map[string][]string{}
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		for _, p := range m.Status.Issuers {
			known, isKnown := oldest[p.ID]
			if !isKnown {
				ids = append(ids, p.ID)
			}
			if !isKnown || precedes(p, known) {
				oldest[p.ID] = p
			}
			if !p.OnlySkipsKeys {
				nodes[p.ID] = append(nodes[p.ID], m.ID)
			}
		}
	}
	for _, id := range ids {
		p := oldest[id]
		if p.OnlySkipsKeys {
			r.addProblem(runbookIssuerKeys, cliout.Printable(fmt.Sprintf(
				"issuer %s publishes keys that the region skips: %s. Only tokens that are signed with those keys are rejected",
				p.Name, p.Error)))
			continue
		}
		since := ""
		if !p.Since.IsZero() {
			since = " since " + cliout.FormatTime(p.Since)
		}
		r.addProblem(runbookIssuerKeys, cliout.Printable(fmt.Sprintf(
			"%s cannot update the keys of issuer %s%s: %s. Tokens that are signed with a new key are rejected. Fix "+
				"the cause, or give the region the keys with meridian issuer update %[2]s",
			strings.Join(nodes[id], ", "), p.Name, since, p.Error)))
	}
}

// addUnsafeTrusts reports the trusts that admit strangers. That does not change the region's state either.
func (r *Status) addUnsafeTrusts(members []*member) {
	var count uint64
	for _, m := range members {
		if m.Status != nil {
			count = max(count, m.Status.UnsafeTrusts)
		}
	}
	if count > 0 {
		r.addProblem(runbookUnsafeTrust, cliout.FormatCount(count, "trust is", "trusts are")+" unsafe: the issuer gives "+
			"tokens to strangers too, and the trust names no owner. To find the users: meridian issuer list")
	}
}

// precedes orders the problems of one issuer: failures before skipped keys, and then the oldest first.
func precedes(a, b protocol.IssuerProblem) bool {
	if a.OnlySkipsKeys != b.OnlySkipsKeys {
		return b.OnlySkipsKeys
	}
	return a.Since.Before(b.Since)
}
