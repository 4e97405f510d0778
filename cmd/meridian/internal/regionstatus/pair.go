package regionstatus

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// Pair describes a region's part in a pair, and what would be missing if either region were lost now.
type Pair struct {
	protocol.PairStatus
	// Ready is set if either region could be lost now, and the other would lack nothing but what is local.
	Ready bool `json:"ready"`
	// Compared is set if the report is the leader's. Otherwise it does not say what is missing.
	Compared       bool     `json:"compared"`
	ExportOffNodes []string `json:"export_off_nodes,omitempty"` // the nodes on which export.keys is off
	// Unchecked is set if the region expects balancers, but none asks for /readyz/pair. It does not affect Ready.
	Unchecked bool `json:"unchecked,omitempty"`
	// Misdirected is set while the region keeps rejecting changes that belong to the partner. It does not affect Ready.
	Misdirected bool `json:"misdirected,omitempty"`

	region string
}

// pairGracePeriod is how long a change may be pending before it degrades the region. A write waits five seconds for the
// partner, and the leader tries again within five more.
const pairGracePeriod = 10 * time.Second

// addPairStatus sets r.Pair if the region is paired, and reports its problems. leader may be nil. r.State must already
// be set.
func (r *Status) addPairStatus(members []*member, leader *member) {
	reports := func(m *member) bool { return m.Status != nil && m.Status.Pair != nil }
	source := leader
	if i := slices.IndexFunc(members, reports); source == nil && i >= 0 {
		source = members[i]
	}
	if source == nil || !reports(source) {
		return
	}
	pair := &Pair{PairStatus: *source.Status.Pair, Compared: leader != nil}
	// The members' reports are newer than the last comparison of the regions.
	pair.Corrupt = !slices.ContainsFunc(members, func(m *member) bool {
		return reports(m) && m.Status.Disk.Corruption == ""
	})
	for _, m := range members {
		if reports(m) && m.Status.Pair.ExportOff {
			pair.ExportOffNodes = append(pair.ExportOffNodes, m.ID)
		}
	}
	r.setPair(pair)
}

// setPair sets r.Pair and adds its problems. r.State must already be set.
func (r *Status) setPair(p *Pair) {
	p.region = r.ID
	p.Ready = p.Compared && p.IsReady() && len(p.ExportOffNodes) == 0
	r.Pair = p
	faults := p.faults()
	r.Problems = slices.Concat(r.Problems, faults, p.warnings())
	if len(faults) > 0 {
		r.degrade()
	}
}

// RejectsUsers reports whether the region serves none of the pair's users. p may be nil.
func (p *Pair) RejectsUsers() bool {
	return p != nil && slices.Contains(
		[]protocol.PairState{protocol.PairLost, protocol.PairRestored, protocol.PairReturning}, p.State)
}

// HasFaults reports whether the pair degrades the region.
func (p *Pair) HasFaults() bool { return len(p.faults()) > 0 }

// AdvisesTakeover reports whether the region's problems suggest that it take over from its partner. A region without a
// leader cannot take over, and does not know its partner's state.
func (p *Pair) AdvisesTakeover() bool {
	isPartnerFailing := p.Unreachable || p.PartnerCorrupt && !p.Corrupt
	return p.Compared && (p.State == protocol.PairRestored || p.State == protocol.PairActive && isPartnerFailing)
}

// haveBothTakenOver reports whether each region has declared the other one lost.
func (p *Pair) haveBothTakenOver() bool {
	return p.State == protocol.PairSurvivor && p.PartnerState == protocol.PairSurvivor
}

// Summary returns the state of the pair in a few words.
func (p *Pair) Summary() string { return "paired with " + p.Partner + ": " + p.condition() }

func (p *Pair) condition() string {
	switch {
	case p.haveBothTakenOver():
		return "NOT READY, both regions have taken over"
	case p.State == protocol.PairSurvivor:
		return "NOT READY, " + p.region + " took over " + ago(p.StateAge)
	case p.State == protocol.PairLost:
		return "NOT READY, " + p.Partner + " has taken over"
	case p.State == protocol.PairRestored:
		return "NOT READY, " + p.region + " was restored " + ago(p.StateAge)
	case p.State == protocol.PairMerging:
		return "NOT READY, " + p.Partner + " is rejoining"
	case p.State == protocol.PairReturning:
		return "NOT READY, " + p.region + " is rejoining"
	case p.Unreachable:
		return "NOT READY, unreachable for " + duration(p.UnreachableAge)
	case p.Waiting != nil && p.Waiting.LostChanges:
		return "NOT READY, " + p.region + " has lost changes, and waits for a rejoin"
	case p.Waiting != nil:
		return "NOT READY, " + p.region + " has just started, and waits for its partner"
	case p.HasFaults():
		return "NOT READY"
	case !p.Compared:
		return "not compared without a leader"
	case p.Ready && p.Corrupt:
		return "ready, but " + p.region + " cannot repair its state"
	case p.Ready && p.PartnerCorrupt:
		return "ready, but " + p.Partner + " cannot repair its state"
	case p.Ready && p.UnusableKeys > 0:
		return "ready, but FIPS-only nodes or certified builds cannot use some keys"
	case p.Ready && p.Misdirected:
		return "ready, but changes are sent to the wrong region"
	case p.Ready && p.Unchecked:
		return "ready, but no balancer checks " + p.region
	case p.Ready:
		return "ready, either region can be lost"
	case p.IsConnected() && p.Unchecked:
		return "changes are on their way, and no balancer checks " + p.region
	case p.IsConnected():
		return "changes are on their way"
	}
	return "waiting for its response"
}

// Losses returns what each region would lack if the other were lost now.
func (p *Pair) Losses() (lines []string) {
	switch {
	case p.State == protocol.PairSurvivor || p.State == protocol.PairMerging:
		lines = append(lines, fmt.Sprintf("if %s is lost now, %s may lack every change since the takeover",
			p.region, p.Partner))
	case p.RejectsUsers():
		lines = append(lines, fmt.Sprintf("if %s is lost now, %s may lack that region's recent changes",
			p.Partner, p.region))
	case p.Compared && !p.Ready && (len(p.Unready) == 0 || !p.IsConnected() || !p.LacksNothing()):
		lines = append(lines, p.lossOfPartner(), p.lossOfRegion())
	}
	return lines
}

// Details returns the Losses, where the homes are, what is local, and which settings differ.
func (p *Pair) Details() []string {
	lines := append(p.Losses(), p.describeHomes()...)
	if p.Local.Total() > 0 {
		lines = append(lines, "local, so only in "+p.region+": "+countsText(p.Local))
	}
	return append(lines, p.Differences...)
}

// lossOfPartner says what this region would lack. Only the partner knows its latest changes.
func (p *Pair) lossOfPartner() string {
	parts := backlogParts(p.MissingHere)
	switch {
	case p.Unreachable:
		parts = append(parts, "any change made there in the last "+duration(p.UnreachableAge))
	case !p.IsConnected():
		parts = append(parts, "any change that "+p.Partner+" has not reported")
	}
	return lossText(p.Partner, p.region, parts)
}

// lossOfRegion says what the partner would lack.
func (p *Pair) lossOfRegion() string {
	parts := backlogParts(p.MissingThere)
	if p.Converting {
		parts = append(parts, "the keys, users and policies that are not paired yet")
	}
	return lossText(p.region, p.Partner, parts)
}

func lossText(lost, survivor string, parts []string) string {
	return fmt.Sprintf("if %s is lost now, %s lacks %s", lost, survivor, cmp.Or(strings.Join(parts, ", and "), "nothing"))
}

// backlogParts returns a phrase for the pending changes and one for the problems, as far as there are any.
func backlogParts(b protocol.PairBacklog) []string {
	var parts []string
	if b.Pending.Total() > 0 {
		parts = append(parts, pendingText(b))
	}
	if b.Problems > 0 {
		parts = append(parts, count(b.Problems, "object that has a problem", "objects that have problems"))
	}
	return parts
}

// pendingText describes the changes that have not arrived.
func pendingText(b protocol.PairBacklog) string {
	text := fmt.Sprintf("changes to %s (the oldest from %s", countsText(b.Pending), ago(b.PendingAge))
	if b.PendingRevocations > 0 {
		text += "; " + count(b.PendingRevocations, "may revoke access", "may revoke access")
	}
	return text + ")"
}

func countsText(c protocol.PairCounts) string {
	var parts []string
	if c.Keys > 0 {
		parts = append(parts, count(c.Keys, "key", "keys"))
	}
	if c.Users > 0 {
		parts = append(parts, count(c.Users, "user", "users"))
	}
	if c.Policies > 0 {
		parts = append(parts, count(c.Policies, "policy", "policies"))
	}
	if c.Issuers > 0 {
		parts = append(parts, count(c.Issuers, "issuer", "issuers"))
	}
	if c.LockOuts > 0 {
		parts = append(parts, count(c.LockOuts, "lock-out", "lock-outs"))
	}
	return strings.Join(parts, ", ")
}

func count(n int, singular, plural string) string {
	return cliout.FormatCount(uint64(n), singular, plural)
}

func duration(d time.Duration) string { return d.Round(time.Second).String() }

func ago(d time.Duration) string { return duration(d) + " ago" }
