package dev

import (
	"fmt"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/devregion"
)

// reportDeath prints that a server has died, the reason as far as it is known, and the effect on its region.
func (d *devRun) reportDeath(p *devregion.Process) {
	tail := ""
	if !strings.HasPrefix(p.ExitStatus(), "signal:") {
		tail = p.Node.LogTail()
	}
	text := d.describeRemaining(p.Node.Region, func(n *devregion.Node) bool {
		process := d.running[n]
		return process != nil && process.Running()
	})
	fmt.Fprintf(d.err, "meridian: node %s died (%s); %s%s\n", p.Node.ID, p.ExitStatus(), text, tail)
}

// describeRemaining describes the state of a region after one of its servers has died.
func (d *devRun) describeRemaining(region string, runs func(*devregion.Node) bool) string {
	left := 0
	leftHere := 0
	voters := 0
	for _, n := range d.layout.Nodes() {
		if n.Region == region {
			voters++
		}
		if runs(n) {
			left++
			if n.Region == region {
				leftHere++
			}
		}
	}
	restartHint := "use meridian dev --restart 2s to restart servers automatically"
	if d.o.restart > 0 {
		restartHint = fmt.Sprintf("the node restarts in %s", d.o.restart)
	}
	quorum := voters/2 + 1
	switch {
	case left == 0:
		return "no server is running; the data is kept until Ctrl-C; " + restartHint
	case leftHere == 0:
		return fmt.Sprintf("region %s has no running server; the other regions keep serving; %s", region, restartHint)
	case leftHere < quorum:
		return fmt.Sprintf("region %s has lost its quorum (%d of %d servers running, %d needed): %s; %s",
			region, leftHere, voters, quorum, cli.NoQuorumText(0, 0), restartHint)
	case left == 1:
		return "the other server is still running"
	}
	return fmt.Sprintf("the other %d servers are still running", left)
}
