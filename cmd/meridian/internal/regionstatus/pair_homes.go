package regionstatus

import (
	"fmt"

	"meridian/cluster/protocol"
)

// describeHomes says where the paired objects are changed, and whether a handover is moving them.
func (p *Pair) describeHomes() (lines []string) {
	switch h := p.RunningHandover(); {
	case h.PausesChanges():
		return []string{fmt.Sprintf("a handover to %s is running (%s, %s moved), so changes except disables are paused",
			h.To, h.Phase, count(h.Moved, "object", "objects"))}
	case h.IsRunning():
		lines = append(lines, fmt.Sprintf("%s is expecting a handover, which its partner has not reported as started", h.To))
	case p.Handover.Phase == protocol.HandoverDone:
		lines = append(lines, fmt.Sprintf("the last handover, to %s, ended %s", p.Handover.To, ago(p.Handover.Idle)))
	}
	add := func(region string, counts protocol.PairCounts) {
		if counts.Total() > 0 {
			lines = append(lines, region+" is the home of "+countsText(counts))
		}
	}
	if p.Homes != nil {
		add(p.region, p.Homes.Here)
		add(p.Partner, p.Homes.Partner)
	}
	return lines
}

// stuckHandover names the effects of a handover without progress, and the remedy.
func (p *Pair) stuckHandover() Problem {
	h := p.RunningHandover()
	advice := "Deletions and purges of keys wait. Repeat meridian region handover --to " + h.To + ", or add --cancel"
	if h.PausesChanges() {
		advice = "Changes except disables are paused. It continues once the other problems of both regions are solved. " +
			"It also waits for as long as the former home's clock is ahead. If a region is lost, take over"
	}
	text := fmt.Sprintf("the handover to %s has been stuck in the phase %s for %s. %s. See docs/runbooks/%s.md",
		h.To, h.Phase, duration(p.Handover.Idle), advice, runbookHandoverStuck)
	return Problem{text, runbookHandoverStuck}
}
