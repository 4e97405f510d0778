package regionstatus

import (
	"fmt"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
	"meridian/store"
)

// maxPairExamples limits the objects and users that a problem names. The JSON result has more.
const maxPairExamples = 3

// seeLostRegion ends each message about a region that is unreachable or lost.
const seeLostRegion = ". See " + protocol.LostRegionPage

// faults returns the problems that degrade the region, the worst first.
func (p *Pair) faults() []Problem {
	var faults []Problem
	if text := p.stateFault(); text != "" {
		faults = append(faults, Problem{text + seeLostRegion, runbookPairSplit})
	}
	if problem := p.linkFault(); problem.Text != "" {
		faults = append(faults, problem)
	}
	if p.Handover.IsStuck() && p.RunningHandover().PausesChanges() {
		faults = append(faults, p.stuckHandover())
	}
	if len(p.ExportOffNodes) > 0 {
		text := fmt.Sprintf("export.keys is off on %s, which cannot send key material or access keys to %s. Remove "+
			"the setting, and reload", strings.Join(p.ExportOffNodes, ", "), p.Partner)
		faults = append(faults, Problem{text, runbookPairIncomplete})
	}
	for _, text := range p.Unready {
		faults = append(faults, Problem{text, runbookPairIncomplete})
	}
	if p.State != protocol.PairActive && p.State != protocol.PairMerging && p.State != protocol.PairReturning {
		return faults // nothing is exchanged before a rejoin, which compares everything again
	}
	// Any other fault explains why changes are pending, and Details has their number.
	reportPending := len(faults) == 0
	faults = append(faults, backlogFaults(p.Partner, p.region, p.MissingThere, reportPending)...)
	return append(faults, backlogFaults(p.region, p.Partner, p.MissingHere, reportPending)...)
}

// stateFault says why the region's state is not that of a working pair, and what to run. It returns "" if it is.
func (p *Pair) stateFault() string {
	switch {
	case p.haveBothTakenOver():
		return fmt.Sprintf("%s and %s have both taken over, so no change or revocation reaches the other. %s",
			p.region, p.Partner, compareAdvice)
	case p.State == protocol.PairSurvivor && p.Converting:
		return fmt.Sprintf("%s is taking over from %s. To wait for the end, run: %s",
			p.region, p.Partner, takeoverCommand(p.Partner))
	case p.State == protocol.PairSurvivor && p.WasRestored():
		return fmt.Sprintf("%s took over %s after a restore, so %s may have newer data if it returns. %s",
			p.region, ago(p.StateAge), p.Partner, compareAdvice)
	case p.State == protocol.PairSurvivor && p.PartnerState != "" && !p.Unreachable && p.Error == "":
		return fmt.Sprintf("%s took over %s, and %s responds again but has not rejoined. Keep applications away from "+
			"it, and %s", p.region, ago(p.StateAge), p.Partner, rejoinAdvice(p.region, p.Partner))
	case p.State == protocol.PairSurvivor:
		return fmt.Sprintf("%s took over from %s %s, so no other region has its changes. Once %[2]s runs again, with "+
			"its data, from a backup or empty%[5]s, %[4]s. To end the pair instead, run: meridian region unpair %[2]s",
			p.region, p.Partner, ago(p.StateAge), rejoinAdvice(p.region, p.Partner), accountHint(p.PartnerAccount))
	case p.State == protocol.PairLost && p.Mismatch != "":
		return fmt.Sprintf("%s has taken over, so %s serves no paired user, but %[1]s may have lost data since. %[3]s",
			p.Partner, p.region, compareAdvice)
	case p.State == protocol.PairLost:
		return fmt.Sprintf("%s has taken over, as %s learned %s, so %[2]s serves no paired user. To bring it back, %[4]s. "+
			"If %[1]s was restored, first add --dry-run, which lists what each choice loses",
			p.Partner, p.region, ago(p.StateAge), rejoinAdvice(p.Partner, p.region))
	case p.State == protocol.PairRestored:
		return fmt.Sprintf("%s was restored or recovered %s, and serves no paired user. %s",
			p.region, ago(p.StateAge), RestoredPairAdvice(p.Partner))
	case p.State == protocol.PairMerging:
		return fmt.Sprintf("%s began to rejoin %s. To wait for the end or to resume, %s",
			p.Partner, ago(p.StateAge), rejoinAdvice(p.region, p.Partner))
	case p.State == protocol.PairReturning:
		return fmt.Sprintf("%s began to rejoin %s, and serves no paired user until that ends. To wait for the end or "+
			"to resume, %s", p.region, ago(p.StateAge), rejoinAdvice(p.Partner, p.region))
	case p.State != protocol.PairActive:
		return fmt.Sprintf("the pair with %s is in the state %q, which this build does not know. Run a newer meridian",
			p.Partner, p.State)
	}
	return ""
}

// linkFault says why the regions exchange no changes although this region's state allows that. The text is empty if
// they do, or if a fault is too recent to count.
func (p *Pair) linkFault() Problem {
	isActive := p.State == protocol.PairActive
	isRejoining := p.State == protocol.PairMerging || p.State == protocol.PairReturning
	switch {
	case !isActive && !isRejoining:
		return Problem{}
	case p.Unreachable:
		text := fmt.Sprintf("the paired region %s has been unreachable for %s%s. Check that region and the network to it",
			p.Partner, duration(p.UnreachableAge), inParentheses(p.Error))
		if isActive {
			text += ". Encryption and decryption continue here. If it is lost, run: " + takeoverCommand(p.Partner)
		}
		return Problem{text + seeLostRegion, runbookPartnerDown}
	case p.Mismatch != "":
		text := fmt.Sprintf("%s and %s exchange no changes: %s", p.region, p.Partner, strings.TrimSuffix(p.Mismatch, "."))
		return Problem{text + seeLostRegion, runbookPairSplit}
	case isRejoining:
		return Problem{}
	case p.PartnerState != "" && p.PartnerState != protocol.PairActive:
		text := fmt.Sprintf("the paired region %s is in the state %s, and could not replace %s. For the next step, run "+
			"meridian status there", p.Partner, p.PartnerState, p.region)
		return Problem{text + seeLostRegion, runbookPairSplit}
	case p.Converting:
		text := fmt.Sprintf("%s and %s are still pairing their keys, users and policies, which began %s. That ends "+
			"without a command", p.region, p.Partner, ago(p.StateAge))
		return Problem{text, runbookPairIncomplete}
	}
	return Problem{}
}

// backlogFaults reports the objects that receiver could not accept from sender. With reportPending, it also reports the
// changes that have been pending for too long.
func backlogFaults(receiver, sender string, b protocol.PairBacklog, reportPending bool) []Problem {
	var faults []Problem
	add := func(format string, args ...any) {
		faults = append(faults, Problem{fmt.Sprintf(format, args...), runbookPairIncomplete})
	}
	examples := b.Examples[:min(len(b.Examples), maxPairExamples)]
	for _, e := range examples {
		add("%s has had a problem with %s for %s: %s", receiver, e.PairObject, duration(e.Age), e.Text)
	}
	if more := b.Problems - len(examples); more > 0 {
		add("%s has a problem with %s. To list up to 20, run: meridian status --output json",
			receiver, count(more, "more object", "more objects"))
	}
	if reportPending && b.Pending.Total() > 0 && b.PendingAge >= pairGracePeriod {
		add("%s lacks %s. %s keeps sending them. If this persists, run meridian status in both regions",
			receiver, pendingText(b), sender)
	}
	return faults
}

// warnings returns the problems that usually end by themselves, or that a fault accounts for.
func (p *Pair) warnings() []Problem {
	var warnings []Problem
	if w := p.Waiting; w != nil && w.LostChanges {
		text := fmt.Sprintf("%s has lost changes, as after a rollback of its disks, so it serves no paired user. To bring "+
			"it back, %s. First add --dry-run, which lists what changes", p.region, rejoinAdvice(p.Partner, p.region))
		warnings = append(warnings, Problem{text, runbookPairSplit})
	} else if w != nil {
		awaited := "a response from " + p.Partner
		if w.Pending.Total() > 0 {
			awaited = fmt.Sprintf("the changes that %s has made to %s", p.Partner, countsText(w.Pending))
		}
		text := fmt.Sprintf("%s has just started, and serves no paired user until it has %s. It waits for at most %s more",
			p.region, awaited, duration(w.Remaining))
		warnings = append(warnings, Problem{text, runbookPairIncomplete})
	}
	if p.Handover.IsStuck() && !p.RunningHandover().PausesChanges() {
		warnings = append(warnings, p.stuckHandover())
	}
	if p.State == protocol.PairSurvivor && p.Homes != nil && p.Homes.Partner.Keys > 0 {
		text := fmt.Sprintf("the takeover has left %s with a third region unfinished. Such a key does not rotate, and "+
			"is not deleted. Once that region runs, repeat as root: %s",
			count(p.Homes.Partner.Keys, "key", "keys"), takeoverCommand(p.Partner))
		warnings = append(warnings, Problem{text, runbookOverdueKeys})
	}
	if held := p.HeldUsers; len(held) > 0 {
		names := nameExamples(held, len(held))
		text := fmt.Sprintf("%s does not serve %s (%s) until %s has sent the rest of a change of permissions. If that "+
			"region is lost, a takeover disables such users: check their policies, then run meridian user enable NAME",
			p.region, count(len(held), "user", "users"), names, p.Partner)
		warnings = append(warnings, Problem{text, runbookPairIncomplete})
	}
	if held := p.HeldKeys; held.Count > 0 {
		text := fmt.Sprintf("%s holds %s (%s), which %s may have undeleted. A held key is unusable, and is purged when "+
			"that region confirms the deletion, or three days after a takeover here", p.region,
			count(held.Count, "deleted key", "deleted keys"), nameExamples(held.IDs, held.Count), p.Partner)
		warnings = append(warnings, Problem{text, runbookOverdueKeys})
	}
	if p.State == protocol.PairActive && p.Error != "" && !p.Unreachable && p.Mismatch == "" {
		text := fmt.Sprintf("the last request to the paired region %s failed%s. The leader tries again every five seconds",
			p.Partner, inParentheses(p.Error))
		warnings = append(warnings, Problem{text + seeLostRegion, runbookPartnerDown})
	}
	if text := p.corruptionWarning(); text != "" {
		warnings = append(warnings, Problem{text, runbookCorrupt})
	}
	if p.PartnerLevel > 0 && p.PartnerLevel < store.FloorLevel {
		text := fmt.Sprintf("the paired region %s is at feature level %d, so it may reject changes, including "+
			"revocations. %s", p.Partner, p.PartnerLevel, kms.FloorAdvice)
		warnings = append(warnings, Problem{text, runbookPairIncomplete})
	}
	if p.UnusableKeys > 0 {
		text := fmt.Sprintf("FIPS-only nodes or certified builds cannot use %s, so their region cannot replace its "+
			"partner. Restart those nodes with GODEBUG=fips140=on or a default build, or move to other key specs",
			count(p.UnusableKeys, "paired key", "paired keys"))
		warnings = append(warnings, Problem{text, runbookSettings})
	}
	if len(p.VoidDenies) > 0 {
		var names []string
		for _, object := range p.VoidDenies[:min(len(p.VoidDenies), maxPairExamples)] {
			names = append(names, object.String())
		}
		text := fmt.Sprintf("a Deny has no effect in %s, because it names the ARNs of %s. Put each policy again, which "+
			"rewrites them. To list all, run: meridian policy check", strings.Join(names, ", "), p.Partner)
		warnings = append(warnings, Problem{text, runbookPairIncomplete})
	}
	return warnings
}

// corruptionWarning says what to do while a region of an active pair cannot repair its state, or returns "".
func (p *Pair) corruptionWarning() string {
	const advice = "%s cannot repair its state, so only %s may still have some paired keys. Unless a healthy node of " +
		"%[1]s can be started, run in %[2]s: %[3]s" + seeLostRegion
	switch {
	case p.State != protocol.PairActive:
	case p.Corrupt && p.PartnerCorrupt:
		return fmt.Sprintf("neither %s nor %s can repair its state, and each may have keys that the other has lost. Keep "+
			"both running, and move the data keys to a third region (meridian migrate)", p.region, p.Partner)
	case p.Corrupt:
		return fmt.Sprintf(advice, p.region, p.Partner, takeoverCommand(p.region))
	case p.PartnerCorrupt:
		return fmt.Sprintf(advice, p.Partner, p.region, takeoverCommand(p.Partner))
	}
	return ""
}

// nameExamples lists the first few names, and counts the rest of total.
func nameExamples(names []string, total int) string {
	names = names[:min(len(names), maxPairExamples)]
	if total > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), total-len(names))
	}
	return strings.Join(names, ", ")
}

// accountHint names the account that a rebuilt partner needs.
func accountHint(account string) string {
	if account == "" {
		return ""
	}
	return " (meridian init --account " + account + ")"
}

// RestoredPairAdvice says how a paired region serves its users again after a restore or recovery.
func RestoredPairAdvice(partner string) string {
	return fmt.Sprintf("If %s still runs, the regions must rejoin. %s. Only if %[1]s is lost too, run here: %[3]s",
		partner, compareAdvice, takeoverCommand(partner))
}

// compareAdvice is for a region that cannot know whether it or its partner has the newer data.
const compareAdvice = "To choose the region whose state wins, list what each choice loses. Run in either region, with a " +
	"HOST of the other: " + target.RejoinCommand + " --dry-run"

func rejoinAdvice(survivor, returning string) string {
	return fmt.Sprintf("run in %s, with a HOST of %s: %s", survivor, returning, target.RejoinCommand)
}

func takeoverCommand(lost string) string { return "meridian region takeover --lost " + lost }

// inParentheses returns a reason as a suffix for a sentence, or "" if there is none.
func inParentheses(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + strings.TrimSuffix(reason, ".") + ")"
}
