package mutant

// Members holds known bugs in admission, membership, leases and recovery. The simulation and the fault suite must catch
// them.
var Members = Set{
	// The leader admits a starting node without confirming that it has a quorum.
	"no barrier": {{"cluster/node/internal/admission", "a.cfg.Barrier(ctx) == nil", "true"}},
	// A starting node can still vote in a term in which it may have voted before a rollback of its disk.
	"a vote is left": {{"cluster/node/raftlog", "if voted < term {", "if voted < 0 {"}},
	// A node that starts without a leader's admission does not skip a random number of terms.
	"no step": {{"cluster/node/internal/admission", "term += 1 + rand.Uint64N(maxTermJump)", "_ = rand.Int"}},
	// A node votes for a log that is older than the newest one that it learned of at its start.
	"any log gets a vote": {{"cluster/node/internal/admission", "return lapsed ||", "return true || lapsed ||"}},
	// A restart makes a node forget that its disk was found to be rolled back.
	"a restart forgives": {{"cluster/node/internal/admission", "attempt.logEnd.Before(attempt.history.RequiredLog)", "false"}},
	// A peer remembers a start that is older than the node's whole history, and that is mistaken for a rollback.
	"old runs object": {{"cluster/node/internal/admission", "len(h.Runs) == maxRuns &&", "false &&"}},
	// A node reuses a start number that its peers already know.
	"the start is not raised": {{"cluster/node/internal/admission", "last = max(last, r.Start)", "_ = r"}},
	// A majority of the voters does not suffice to admit a starting node.
	"all voters have to be up": {{"cluster/node/internal/admission", "voters-len(missing) > voters/2", "false"}},
	// A second process with a member's id is not detected.
	"copies are let in": {{"cluster/node/internal/admission", "resp.Copy = !found.equal(expected)", "_ = found"}},
	// A node is admitted at a new address where its peers cannot reach it.
	"any address is let in": {{"cluster/node/internal/admission", `resp.Moved = resp.Unreached != ""`, ""}},
	// Voters stop waiting for the node with the newest log while it is still rebuilding its state.
	"healing takes too long": {{"cluster/node/internal/admission", "a.preferLog(f.end)", ""}},
	// A leader that its followers cannot reach keeps leading.
	"an unheard leader stays": {{"cluster/node/internal/raftnode", "len(others) == 0 ||", "len(others) >= 0 ||"}},
	// A node is removed before its read lease has expired.
	"removed with its lease": {{"cluster/node/internal/membership", "for expired := false;", "for expired := true;"}},
	// A region of one promotes a single new node, and so has two voters.
	"two voters": {{"cluster/membership/roster", "voters == 1 && ready < 2", "ready < 0"}},
	// A known member's certificate is verified like any other, so it is rejected once it has expired.
	"dates count": {{"cluster/membership/transport", "case known == nil:", "case true:"}},
	// A restore does not postpone key deletions that are due.
	"no reprieve": {{"store", "until := c.At.Add(RestoreDeletionDelay)", "until := c.At"}},
	// A revocation does not trigger a new revocation list.
	"the list is not kept up": {{"cluster", "m.backups.scheduler.NotifyRevocation()", ""}},
	// While a region forms, a peer that does not respond counts as having no region.
	"silent peers are empty": {{"cluster/membership/join", "case r.err != nil:\n\t\treturn r.err", "case r.err != nil:"}},
	// A node serves before its region has formed.
	"serves while forming": {{"cluster/node/internal/membership", "desired.Revision > 0 && len(desired.Founders) == 0", "true"}},
	// Hosts form a region although their --peers differ.
	"lists are not compared": {{"cluster/membership/join", "case !slices.Equal(peer.Peers, self.Peers):", "case slices.Equal(peer.Peers, nil):"}},

	// A lease lasts four heartbeat timeouts, without the upper limit.
	"leases grow with the heartbeat": {{"cluster", "Length:  t.Lease,", "Length: 4 * t.Heartbeat,"}},
	// A new leader waits only for its own lease length, although its predecessor's may be longer.
	"a leader assumes its own lease": {{"cluster", "MaxLength: t.MaxLease(),", "MaxLength: t.Lease,"}},
	// A recovery waits only for its own lease length, although the lost leader's may be longer.
	"recover assumes its own lease": {{"cluster", "c.Timing.MaxLease(),", "c.Timing.Lease,"}},
	// Voters with a short heartbeat timeout stop waiting for the node with the newest log before it campaigns.
	"a late campaign is not awaited": {{"cluster/node/internal/admission", ", minPreferNewest)", ")"}},

	// A starting node ignores its peers' evidence that its disk was rolled back.
	"no memory": {
		{"cluster/node/internal/admission", "a.history.lacks(remembered) || a.logEnd.Index < r.GetApplied()", "false"},
	},
	// A node compares its log with a peer's last index instead of the applied one, and so sees false rollbacks.
	"the log is remembered": {
		{"cluster/node/internal/admission", "a.logEnd.Index < r.GetApplied()", "a.logEnd.Index != r.GetLastIndex()"},
	},
	// A starting node takes its list of members from the Raft log, where a change may be uncommitted.
	"members of the log count": {{
		"cluster",
		"running.Store(n.raft.Raft)",
		"running.Store(n.raft.Raft)\n_ = n.members.Apply(n.raftLog.NewestConfiguration(), " +
			"raft.EncodeConfiguration(raft.Configuration{Servers: n.raft.Servers()}))",
	}},
	// A node at a new address is admitted although at most half of the other voters have responded.
	"one voter vouches for a move": {
		{"cluster/node/internal/admission", "moved && 2*len(missing) >= voters-1", "moved && false"},
	},
	// A node that is rolled back to when it was the only voter does not notice that the region has grown.
	"once alone, always alone": {
		{"cluster", "hasOtherVoters && index > inLog.Index", "hasOtherVoters && index < 0"},
	},
	// Two log positions never count as contradicting each other.
	"forks go unseen": {
		{"cluster/protocol", "p.Index <= q.Index && p.Term > q.Term || p.Index >= q.Index && p.Term < q.Term", "false"},
	},
	// A node accepts connections from another cluster with the same region name.
	"identities are not compared": {
		{"cluster/membership/transport", `claimed != "" && local`, "false && local"},
	},
	// A recovery does not apply the commands in the surviving node's log.
	"the survivor's log is dropped": {
		{"cluster/node/internal/recovery/source_state.go", "entry.Type == raft.LogCommand", "false"},
	},
	// A node installs a snapshot whose last entry it already has, and so loses later entries.
	"every snapshot is installed": {
		{"cluster/node/internal/raftnet", "probe.Success || probe.Term", "probe.Term"},
		{"cluster/node/internal/raftnet", "return ErrLogReplaced", "return nil"},
	},
}
