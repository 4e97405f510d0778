package regionstatus

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// reasonLabels maps each reason for not serving to its text in the STATE column of the status screen.
var reasonLabels = map[string]string{
	reasonDown:                   "no response",
	reasonRebuilding:             "rebuilding",
	reasonJoining:                "joining",
	reasonNotReady:               "not ready",
	protocol.NotReadyStarting:    "forming",
	protocol.NotReadyNoRegion:    "forming",
	protocol.NotReadyStopping:    "stopping",
	protocol.NotReadyFatalError:  "fault",
	protocol.NotReadyRemoved:     "removed",
	protocol.NotReadyNoLease:     "no lease",
	protocol.NotReadyBehind:      "catching up",
	protocol.NotReadySealed:      "sealed",
	protocol.NotReadyAPI:         "API rejecting",
	protocol.NotReadyWaiting:     "not admitted",
	protocol.NotReadyOldDisk:     "rolled-back disk",
	protocol.NotReadyUnreachable: "unreachable",
}

// addMemberProblems reports each thing that is wrong with a member, with advice on what to do. duplicates are the
// processes that members have rejected for claiming a member's id.
func (r *Status) addMemberProblems(m *member, summary *memberSummary, duplicates []protocol.DuplicateNode) {
	hasDiskProblem := m.Status != nil && m.Status.Disk.Problem != ""
	if hasDiskProblem {
		r.addProblem(runbookDiskFailing, fmt.Sprintf(
			"%s can store neither writes nor votes, because %s. Repair the volume of %s",
			m.ID, cliout.Printable(m.Status.Disk.Problem), m.Status.Disk.Dir,
		))
		r.degrade()
	}
	if m.Status != nil {
		r.addCorruption(m.ID, m.Status.Disk)
	}
	// A member that seems down may be running at another address. Advice to start it would then be wrong.
	runsElsewhere := m.Status == nil && slices.ContainsFunc(duplicates, m.hasMovedTo)
	text := m.notServingProblem(summary.hasLeader())
	if text != "" && !runsElsewhere {
		r.addProblem(notServingRunbook(m.notServingReason()), m.ID+" "+text)
	}
	if m.Status != nil && m.Status.CannotLead != "" && !hasDiskProblem {
		r.addProblem(runbookWritesStalled, fmt.Sprintf(
			"%s cannot lead, because %s. Repair its disk or network; it then recovers by itself",
			m.ID, cliout.Printable(m.Status.CannotLead),
		))
	}
	if m.Status != nil && m.Status.Disk.Full {
		r.addProblem(runbookDiskLow, m.ID+" has a full disk, and has used up its space for revocations. "+
			"Free up space on the volume of "+m.Status.Disk.Dir)
	} else if m.Status != nil && m.Status.Disk.Low {
		d := m.Status.Disk
		r.addProblem(runbookDiskLow, fmt.Sprintf(
			"%s has a nearly full disk: %d MiB are free and disk.min_free is %d MiB. Free up space on the volume of %s",
			m.ID, d.Free>>20, d.LowWater>>20, d.Dir,
		))
	}
	if m.Status != nil && m.Status.Disk.LacksInodes {
		r.addProblem(runbookDiskLow, m.ID+" has almost no free inodes, without which it can neither restart nor begin an "+
			"audit file. Delete other files on the volume of "+m.Status.Disk.Dir)
	}
	if m.Status != nil && m.Status.Certificates != nil && m.Status.Certificates.Error != "" {
		r.addProblem(runbookCertificate, RenewalFailureText(m.ID, m.Status.Certificates.Error))
	}
}

// addFileProblems warns of failed reloads and unverifiable API certificates. It does not change the region's state.
func (r *Status) addFileProblems(members []*member) {
	for _, m := range members {
		if m.Status != nil && len(m.Status.Files.NotReloaded) > 0 {
			r.addProblem(runbookSettings, m.ID+" failed to reload its "+strings.Join(m.Status.Files.NotReloaded, " and its ")+
				", so the old values stay in use, and a restart may fail. Fix the cause that its log names, and reload it")
		}
		if m.Status != nil && m.Status.Files.VerifyError != "" {
			r.addProblem(runbookCertificate, "commands on the host of "+m.ID+" cannot verify its API certificate: "+
				m.Status.Files.VerifyError+". The certificate must name the node's address, and the host's ca.crt "+
				"(listen.api.tls.ca) must have its issuer")
		}
	}
}

// addCorruption reports damage that a member has not repaired.
func (r *Status) addCorruption(id string, d protocol.DiskStatus) {
	switch {
	case d.Corruption != "" && d.RebuildNeeds > 0:
		r.addProblem(runbookCorrupt, fmt.Sprintf(
			"%s has a corrupt state (%s), and needs %d MiB of free space to rebuild it, but %d MiB are free. Free up "+
				"space on the volume of %s; the node then rebuilds by itself. It serves on, but a restart or a write "+
				"can stop it until the space is free",
			id, cliout.Printable(d.Corruption), (d.RebuildNeeds+1<<20-1)>>20, d.Free>>20, d.Dir,
		))
	case d.Corruption != "":
		r.addProblem(runbookCorrupt, fmt.Sprintf(
			"%s has a corrupt state (%s), and no intact copy to rebuild it from yet. It serves on, but a restart or a "+
				"write can stop it permanently, and revocations may be missing from its state and its revocation list. "+
				"It rejects the writes that meet the damage, which can be all writes, even disables. "+
				"Unless you can start a healthy node, first move the data keys to another region (meridian migrate), "+
				"and do not restart it before that. Then restore a backup, if there is one (meridian backup restore)",
			id, cliout.Printable(d.Corruption),
		))
	case d.SnapshotError != "":
		r.addProblem(runbookCorrupt, fmt.Sprintf(
			"%s cannot replace its corrupt or missing snapshot, which other nodes need to join or catch up: %s",
			id, cliout.Printable(d.SnapshotError),
		))
	default:
		return
	}
	r.degrade()
}

// notServingProblem explains why a member does not serve, as a sentence without its subject, or returns "". A missing
// lease is reported only if hasLeader is set: without a leader it is the region's problem, not each member's.
func (m *member) notServingProblem(hasLeader bool) string {
	reason := m.notServingReason()
	// The node's own advice names an address to check, but may blame a member whose link works.
	if len(m.lostLinks) > 0 && m.hasLink && reason == protocol.NotReadyUnreachable {
		return "rejects requests because it has no link to the leader"
	}
	switch reason {
	case reasonDown:
		text := "is not responding (" + rootCause(m.Error) +
			"). Start it; if it exits, check its log; if it is running, " +
			"query it with --ops, and check the network connection to it (listen.cluster)"
		if hasLeader {
			text += ". " + ReplaceNodeHint(m.ID)
		}
		return text
	case reasonRebuilding:
		return "is rebuilding its state and will rejoin when that is done (" + phaseText(m.Status) + ")"
	case protocol.NotReadyStarting, protocol.NotReadyNoRegion:
		return "is " + phaseText(m.Status)
	case protocol.NotReadyWaiting, protocol.NotReadyOldDisk, protocol.NotReadyUnreachable:
		return "is not admitted: " + m.Status.Obstacle
	case protocol.NotReadyStopping:
		return "is stopping"
	case protocol.NotReadyFatalError:
		return "is unhealthy: " + m.Status.Fault + ". See its log, fix the cause and restart it"
	case protocol.NotReadyRemoved:
		return "was removed from the region: stop it"
	case protocol.NotReadyNoLease:
		if hasLeader {
			return noLeaseProblem(m.Status)
		}
	case protocol.NotReadyBehind:
		return behindProblem(m.Status)
	case protocol.NotReadySealed:
		return "is sealed: " + sealReason(m.Status) +
			". It rejects cryptographic operations until one of its keys opens the keyring: repair its node key " +
			"(seal.node_key) or provider (seal.type), or put the region's root key or a recovery key at seal.path"
	case protocol.NotReadyAPI:
		return "rejects API requests: " + m.Status.APIError
	case reasonNotReady:
		return "is not ready: " + m.notReady
	}
	return ""
}

// noLeaseProblem explains why a node has no lease although the region has a leader.
func noLeaseProblem(s *protocol.NodeStatus) string {
	if s.Disk.Problem != "" {
		return "rejects requests because it cannot follow the leader without its disk"
	}
	if s.Role == "follower" && s.LeaderID != "" && s.LeaderError == "" {
		return "rejects requests because its leader, " + s.LeaderID + ", has granted it no lease. " +
			"If this persists, it is probably behind: check its disk"
	}
	return "rejects requests because it has no contact with a leader and therefore no lease" + leaderErrorSuffix(s) +
		". Check the network between it and the other nodes (listen.cluster)"
}

// behindProblem says that a node lags, and names the likely cause.
func behindProblem(s *protocol.NodeStatus) string {
	const text = "rejects requests until it has caught up: it is behind the leader"
	switch {
	case s.Disk.Problem != "":
		return text + ", because " + s.Disk.Problem
	case s.Snapshot != nil:
		return text + ", and " + snapshotText(s.Snapshot)
	case s.Disk.IsSlow():
		return text + ", and its disk is slow (" + writeTimeText(s.Disk) + "). Check the volume of " + s.Disk.Dir
	}
	return text + ". If this persists, check its disk and CPU, and that large packets reach it from the leader (MTU)"
}

// snapshotText describes a snapshot that a node receives, as a sentence without its subject.
func snapshotText(s *protocol.SnapshotStatus) string {
	text := fmt.Sprintf("is receiving a snapshot of %.1f MiB", float64(s.Bytes)/(1<<20))
	if s.Installed == 0 {
		return text
	}
	return fmt.Sprintf("%s, number %d in a row. The leader discards its log faster than a snapshot arrives: "+
		"pause bulk writes, or raise raft.trailing_logs", text, s.Installed+1)
}

func writeTimeText(disk protocol.DiskStatus) string {
	return max(disk.WriteTime, disk.SyncTime).Round(time.Millisecond).String() + " for a write"
}

// hasMovedTo reports whether duplicate claims the member's id and is not marked as a copy, which makes it the only
// running process with that id.
func (m *member) hasMovedTo(duplicate protocol.DuplicateNode) bool {
	return duplicate.ID == m.ID && !duplicate.Copy
}

// duplicateNodes returns the distinct processes that members have rejected for claiming a member's id.
func duplicateNodes(members []*member) []protocol.DuplicateNode {
	var all []protocol.DuplicateNode
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		for _, duplicate := range m.Status.Strays {
			if duplicate.Copy || duplicate.Foreign {
				duplicate.Known = "" // not reported for these, so it must not tell two reports apart
			}
			if !slices.Contains(all, duplicate) {
				all = append(all, duplicate)
			}
		}
	}
	return all
}

// addDuplicateNodes adds a problem for each duplicate, except for a moved member that reports the rejection itself.
func (r *Status) addDuplicateNodes(members []*member, duplicates []protocol.DuplicateNode) {
	for _, duplicate := range duplicates {
		reportsItself := func(m *member) bool {
			return m.hasMovedTo(duplicate) && !duplicate.Foreign &&
				m.notServingReason() == protocol.NotReadyUnreachable && m.Status.Address == duplicate.Address
		}
		if !slices.ContainsFunc(members, reportsItself) {
			r.addProblem(duplicateRunbook(duplicate), duplicate.String())
		}
	}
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
		return "its keys have not been tried yet"
	}
	return strings.TrimSuffix(s.SealError, ".")
}

// phaseText returns what a starting node is waiting for, as far as it says.
func phaseText(s *protocol.NodeStatus) string {
	switch {
	case s.Phase != "":
		return s.Phase
	case s.DataEpoch != "": // it has been part of the region before
		return "starting"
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
		return "no response"
	case "context deadline exceeded":
		return "timed out"
	}
	return text
}

// ReplaceNodeHint says how to replace a lost node.
func ReplaceNodeHint(id string) string {
	return "If it is lost, replace its volume (with the Helm chart), or run meridian cluster token, then on a new " +
		"host: meridian join TOKEN --replace " + id
}

// RenewalFailureText says that a node failed to renew a certificate, and what to do.
func RenewalFailureText(id, reason string) string {
	return fmt.Sprintf(
		"%s failed to renew a certificate: %s. Fix the cause, then run: meridian cluster renew %[1]s",
		id, cliout.Printable(reason),
	)
}
