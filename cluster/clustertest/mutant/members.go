package mutant

// Members holds known bugs in admission, membership, leases and recovery. The simulation and the fault suite must catch
// them.
var Members = Set{
	"no barrier":               {{"cluster/members", "a.cfg.Barrier(ctx) == nil", "true"}},
	"a vote is left":           {{"cluster/raftlog", "if voted < term {", "if voted < 0 {"}},
	"no step":                  {{"cluster/members", "term += 1 + rand.Uint64N(maxTermJump)", "_ = rand.Int"}},
	"any log gets a vote":      {{"cluster/members", "return lapsed ||", "return true || lapsed ||"}},
	"a restart forgives":       {{"cluster/members", "attempt.logEnd.Before(attempt.history.RequiredLog)", "false"}},
	"old runs object":          {{"cluster/members", "len(h.Runs) == maxRuns &&", "false &&"}},
	"the start is not raised":  {{"cluster/members", "last = max(last, r.Start)", "_ = r"}},
	"all voters have to be up": {{"cluster/members", "voters-len(missing) > voters/2", "false"}},
	"older builds object":      {{"cluster/members", "== codes.Unimplemented", "== codes.DataLoss"}},
	"copies are let in":        {{"cluster/members", "resp.Copy = !found.equal(expected)", "_ = found"}},
	"any address is let in":    {{"cluster/members", `resp.Moved = resp.Unreached != ""`, ""}},
	"healing takes too long":   {{"cluster/members", "a.preferLog(f.end)", ""}},
	"an unheard leader stays":  {{"cluster/internal/raftnode", "len(others) == 0 ||", "len(others) >= 0 ||"}},
	"removed with its lease":   {{"cluster/internal/membership", "for expired := false;", "for expired := true;"}},
	"two voters":               {{"cluster/roster", "voters == 1 && ready < 2", "ready < 0"}},
	"dates count":              {{"cluster/transport", "case known == nil:", "case true:"}},
	"no reprieve":              {{"store", "until := c.At.Add(RestoreDeletionDelay)", "until := c.At"}},
	"the list is not kept up":  {{"cluster", "m.backups.scheduler.NotifyRevocation()", ""}},
	"silent peers are empty":   {{"cluster/join", "case r.err != nil:\n\t\treturn r.err", "case r.err != nil:"}},
	"serves while forming":     {{"cluster/internal/membership", "desired.Revision > 0 && len(desired.Founders) == 0", "true"}},
	"lists are not compared":   {{"cluster/join", "case !slices.Equal(peer.Peers, self.Peers):", "case slices.Equal(peer.Peers, nil):"}},

	"leases grow with the heartbeat": {{"cluster", "Length:  t.Lease,", "Length: 4 * t.Heartbeat,"}},
	"a leader assumes its own lease": {{"cluster", "MaxLength: t.MaxLease(),", "MaxLength: t.Lease,"}},
	"recover assumes its own lease":  {{"cluster", "c.Timing.MaxLease(),", "c.Timing.Lease,"}},
	"a late campaign is not awaited": {{"cluster/members", ", minPreferNewest)", ")"}},

	"no memory": {
		{"cluster/members", "a.history.lacks(remembered) || a.logEnd.Index < r.GetApplied()", "false"},
	},
	"the log is remembered": {
		{"cluster/members", "a.logEnd.Index < r.GetApplied()", "a.logEnd.Index != r.GetLastIndex()"},
	},
	"members of the log count": {{
		"cluster",
		"running.Store(n.raft.Raft)",
		"running.Store(n.raft.Raft)\n_ = n.members.Apply(n.raftLog.NewestConfiguration(), " +
			"raft.EncodeConfiguration(raft.Configuration{Servers: n.raft.Servers()}))",
	}},
	"one voter vouches for a move": {
		{"cluster/members", "moved && 2*len(missing) >= voters-1", "moved && false"},
	},
	"once alone, always alone": {
		{"cluster", "hasOtherVoters && index > inLog.Index", "hasOtherVoters && index < 0"},
	},
	"forks go unseen": {
		{"cluster/api/protocol", "p.Index <= q.Index && p.Term > q.Term || p.Index >= q.Index && p.Term < q.Term", "false"},
	},
	"identities are not compared": {
		{"cluster/transport", `claimed != "" && local`, "false && local"},
	},
	"the survivor's log is dropped": {
		{"cluster/internal/recovery/source_state.go", "entry.Type == raft.LogCommand", "false"},
	},
	"every snapshot is installed": {
		{"cluster/internal/raftnet", "probe.Success || probe.Term", "probe.Term"},
		{"cluster/internal/raftnet", "return ErrLogReplaced", "return nil"},
	},
}
