package mutant

// Members are mistakes in who takes part, for the simulation and the fault suite, whose folders lie beside this one.
var Members = map[string][]Edit{
	"no barrier":               {{"../members/answer.go", "g.cfg.Barrier(ctx) == nil", "true"}},
	"a vote is left":           {{"../raftlog/values.go", "if voted < term {", "if voted < 0 {"}},
	"no step":                  {{"../members/enter.go", "term += 1 + rand.Uint64N(termStep)", "_ = rand.Int"}},
	"no memory":                {{"../members/hearing.go", "h.history.lacks(remembered) || h.end.Index < r.GetApplied()", "false"}},
	"any log gets a vote":      {{"../members/enter.go", "return lapsed ||", "return true || lapsed ||"}},
	"a restart forgives":       {{"../members/enter.go", "h.end.Before(h.history.Owed)", "false"}},
	"old runs object":          {{"../members/memory.go", "len(h.Runs) == runsKept &&", "false &&"}},
	"the start is not raised":  {{"../members/enter.go", "last = max(last, r.Start)", "_ = r"}},
	"all voters have to be up": {{"../members/hearing.go", "voters-len(missing) > voters/2", "false"}},
	"the log is remembered":    {{"../members/hearing.go", "h.end.Index < r.GetApplied()", "h.end.Index != r.GetLastIndex()"}},
	"older builds object":      {{"../members/answer.go", "== codes.Unimplemented", "== codes.DataLoss"}},
	"copies are let in":        {{"../members/answer.go", "answer.Copy = !there.is(expected)", "_ = there"}},
	"any address is let in":    {{"../members/answer.go", `answer.Moved = answer.Unreached != ""`, ""}},
	"an unheard leader stays":  {{"../unheard.go", "len(others) == 0 ||", "true ||"}},
	"members of the log count": {{"../open.go", "running.Store(n.raft)",
		"running.Store(n.raft)\n_ = n.members.Apply(n.raftLog.NewestConfiguration(), raft.EncodeConfiguration(raft.Configuration{Servers: n.servers()}))"}},
	"removed with its lease":       {{"../steward.go", "for over := false;", "for over := true;"}},
	"two voters":                   {{"../roster/steps.go", "voters == 1 && ready < 2", "ready < 0"}},
	"one voter vouches for a move": {{"../members/hearing.go", "moved && 2*len(missing) >= voters-1", "moved && false"}},
	"dates count":                  {{"../transport/handshake.go", "case known == nil:", "case true:"}},
	"once alone, always alone":     {{"../entry.go", "alone && others &&", "alone && others && false &&"}},
	"forks go unseen":              {{"../raftlog/end.go", "p.Index <= q.Index && p.Term > q.Term || p.Index >= q.Index && p.Term < q.Term", "false"}},
	"healing takes too long":       {{"../members/stay.go", "g.prefer(f.end)", ""}},
	"every snapshot is installed": {
		{"../raftnet/incoming.go", "err != nil || has.Success", "err != nil"},
		{"../raftnet/incoming.go", "return ErrLogReplaced", "return nil"},
	},
}
