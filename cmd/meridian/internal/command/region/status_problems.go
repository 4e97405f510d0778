package region

import (
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
)

// reasonLabels maps each reason for not serving to its text in the STATE column of the status screen.
var reasonLabels = map[string]string{
	reasonDown:                   "no answer",
	reasonRebuilding:             "rebuilding",
	reasonNotReady:               "not ready",
	protocol.NotReadyStarting:    "forming",
	protocol.NotReadyNoRegion:    "forming",
	protocol.NotReadyStopping:    "stopping",
	protocol.NotReadyFatalError:  "fault",
	protocol.NotReadyRemoved:     "removed",
	protocol.NotReadyNoLease:     "no lease",
	protocol.NotReadyBehind:      "catching up",
	protocol.NotReadySealed:      "sealed",
	protocol.NotReadyAPI:         "API refuses",
	protocol.NotReadyWaiting:     "not let in",
	protocol.NotReadyOldDisk:     "old disk",
	protocol.NotReadyUnreachable: "unreachable",
}

// unreachableText follows a node's id at the start of the problem that reports the node as down. addDuplicateNodes
// finds those problems by this prefix.
const unreachableText = "does not answer"

// problems returns one message for each thing that is wrong with a member, with advice on what to do.
func (m *member) problems(summary *memberSummary) []string {
	var all []string
	if text := m.notServingProblem(summary.hasLeader()); text != "" {
		all = append(all, m.ID+" "+text)
	}
	if m.Status != nil && m.Status.Disk.Low {
		d := m.Status.Disk
		all = append(all, fmt.Sprintf(
			"%s has a disk that is nearly full: %d MiB are left and disk.min_free is %d MiB. "+
				"Free space on the volume of %s",
			m.ID, d.Free>>20, d.LowWater>>20, d.Dir,
		))
	}
	if m.Status != nil && m.Status.Certificates != nil && m.Status.Certificates.Error != "" {
		all = append(all, renewalFailureText(m.ID, m.Status.Certificates.Error))
	}
	return all
}

// notServingProblem explains why a member does not serve, as a sentence without its subject, or returns "". A missing
// lease is reported only if hasLeader is set: without a leader it is the region's problem, not each member's.
func (m *member) notServingProblem(hasLeader bool) string {
	switch m.notServingReason(hasLeader) {
	case reasonDown:
		text := unreachableText + " (" + rootCause(m.Error) +
			"). Start it; if it ends, its log says why; if it runs, check the network to it (listen.cluster)"
		if hasLeader {
			text += ". " + replaceNodeHint(m.ID)
		}
		return text
	case reasonRebuilding:
		return "is rebuilding its state and takes part once it has one (" + phaseText(m.Status) + ")"
	case protocol.NotReadyStarting, protocol.NotReadyNoRegion:
		return "is " + phaseText(m.Status)
	case protocol.NotReadyWaiting, protocol.NotReadyOldDisk, protocol.NotReadyUnreachable:
		return "may not take part: " + m.Status.Obstacle
	case protocol.NotReadyStopping:
		return "is stopping"
	case protocol.NotReadyFatalError:
		return "is not healthy: " + m.Status.Fault + ". Its log says more; start it again once that is mended"
	case protocol.NotReadyRemoved:
		return "was removed from the region: stop it"
	case protocol.NotReadyNoLease:
		if hasLeader {
			return "refuses, because it hears no leader and so has no lease" + leaderErrorSuffix(m.Status) +
				". Check the network between it and the others (listen.cluster)"
		}
	case protocol.NotReadyBehind:
		return "refuses until it has caught up with the region. If that lasts, look at its disk"
	case protocol.NotReadySealed:
		return "is sealed: " + sealReason(m.Status) +
			". It refuses cryptography until its root key (seal.path) is the region's"
	case protocol.NotReadyAPI:
		return "refuses calls: " + m.Status.APIError
	case reasonNotReady:
		return "is not ready: " + m.notReady
	}
	return ""
}

// addDuplicateNodes adds a problem for each process that members have rejected for claiming a member's id, unless an
// existing problem already ends with that text.
func addDuplicateNodes(problems []string, members []*member) []string {
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		for _, duplicate := range m.Status.Strays {
			if !duplicate.Copy {
				// The member is running at another address, so drop the advice to start it.
				reportsDown := func(text string) bool {
					return strings.HasPrefix(text, duplicate.ID+" "+unreachableText)
				}
				problems = slices.DeleteFunc(problems, reportsDown)
			}
			reportsDuplicate := func(text string) bool { return strings.HasSuffix(text, duplicate.String()) }
			if !slices.ContainsFunc(problems, reportsDuplicate) {
				problems = append(problems, duplicate.String())
			}
		}
	}
	return problems
}

// leaderErrorSuffix returns ": " and the node's last error in reaching a leader, or "" if it reports none.
func leaderErrorSuffix(s *protocol.NodeStatus) string {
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

// phaseText returns what a starting node is waiting for, or "forming" if it does not say.
func phaseText(s *protocol.NodeStatus) string {
	if s.Phase != "" {
		return s.Phase
	}
	return "forming"
}

// rootCause shortens the text of a gRPC error to its innermost cause, for display.
func rootCause(text string) string {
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
