package region

import (
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
)

// refusalWords are the reasons for which a node refuses, as the screen's last
// column has them.
var refusalWords = map[string]string{
	refusesDown:                 "no answer",
	refusesRebuilding:           "rebuilding",
	refusesNotReady:             "not ready",
	protocol.RefusesStarting:    "forming",
	protocol.RefusesNoRegion:    "forming",
	protocol.RefusesStopping:    "stopping",
	protocol.RefusesFault:       "fault",
	protocol.RefusesRemoved:     "removed",
	protocol.RefusesNoLease:     "no lease",
	protocol.RefusesBehind:      "catching up",
	protocol.RefusesSealed:      "sealed",
	protocol.RefusesAPI:         "API refuses",
	protocol.RefusesWaiting:     "not let in",
	protocol.RefusesOldDisk:     "old disk",
	protocol.RefusesUnreachable: "unreachable",
}

const noAnswer = "does not answer"

// troubles says what is wrong with a member, and what to do about it.
func (m *member) troubles(t *tally) []string {
	var all []string
	if text := m.trouble(t.led()); text != "" {
		all = append(all, m.ID+" "+text)
	}
	if m.Status != nil && m.Status.Disk.Low {
		d := m.Status.Disk
		all = append(all, fmt.Sprintf("%s has a disk that is nearly full: %d MiB are left and disk.min_free is %d MiB. Free space on the volume of %s", m.ID, d.Free>>20, d.LowWater>>20, d.Dir))
	}
	if m.Status != nil && m.Status.Certificates != nil && m.Status.Certificates.Error != "" {
		all = append(all, notRenewed(m.ID, m.Status.Certificates.Error))
	}
	return all
}

// trouble is why a member refuses. Without a leader all refuse for want of a
// lease: that is the region's trouble and not one of each.
func (m *member) trouble(led bool) string {
	switch m.refusal(led) {
	case refusesDown:
		text := noAnswer + " (" + causeOf(m.Error) + "). Start it; if it ends, its log says why; if it runs, check the network to it (listen.cluster)"
		if led {
			text += ". " + ifLost(m.ID)
		}
		return text
	case refusesRebuilding:
		return "is rebuilding its state and takes part once it has one (" + phaseOf(m.Status) + ")"
	case protocol.RefusesStarting, protocol.RefusesNoRegion:
		return "is " + phaseOf(m.Status)
	case protocol.RefusesWaiting, protocol.RefusesOldDisk, protocol.RefusesUnreachable:
		return "may not take part: " + m.Status.Obstacle
	case protocol.RefusesStopping:
		return "is stopping"
	case protocol.RefusesFault:
		return "is not healthy: " + m.Status.Fault + ". Its log says more; start it again once that is mended"
	case protocol.RefusesRemoved:
		return "was removed from the region: stop it"
	case protocol.RefusesNoLease:
		if led {
			return "refuses, because it hears no leader and so has no lease" + leaderError(m.Status) + ". Check the network between it and the others (listen.cluster)"
		}
	case protocol.RefusesBehind:
		return "refuses until it has caught up with the region. If that lasts, look at its disk"
	case protocol.RefusesSealed:
		return "is sealed: " + sealReason(m.Status) + ". It refuses cryptography until its root key (seal.path) is the region's"
	case protocol.RefusesAPI:
		return "refuses calls: " + m.Status.APIError
	case refusesNotReady:
		return "is not ready: " + m.notReady
	}
	return ""
}

// withStrays adds the processes that members have turned away, unless a problem names them already.
func withStrays(problems []string, members []*member) []string {
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		for _, stray := range m.Status.Strays {
			if !stray.Copy { // it runs: nobody has to start it
				problems = slices.DeleteFunc(problems, func(text string) bool { return strings.HasPrefix(text, stray.ID+" "+noAnswer) })
			}
			if !slices.ContainsFunc(problems, func(text string) bool { return strings.HasSuffix(text, stray.String()) }) {
				problems = append(problems, stray.String())
			}
		}
	}
	return problems
}

// leaderError says who does not answer a member, if it tells.
func leaderError(s *protocol.NodeStatus) string {
	if s == nil || s.LeaderError == "" {
		return ""
	}
	return ": " + s.LeaderError
}

func sealReason(s *protocol.NodeStatus) string {
	if s.SealError == "" {
		return "its root key has not been tried yet"
	}
	return strings.TrimSuffix(s.SealError, ".")
}

func phaseOf(s *protocol.NodeStatus) string {
	if s.Phase != "" {
		return s.Phase
	}
	return "forming"
}

// causeOf is the last part of an error that came through gRPC: its cause.
func causeOf(text string) string {
	if _, cause, ok := strings.Cut(text, "desc = "); ok {
		text = cause
	}
	if i := strings.LastIndex(text, ": "); i >= 0 {
		text = text[i+2:]
	}
	text = strings.Trim(text, `"`)
	switch text {
	case "":
		return "no answer"
	case "context deadline exceeded":
		return "no answer in time"
	}
	return text
}
