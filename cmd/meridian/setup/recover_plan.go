package setup

import (
	"context"
	"fmt"
	"strings"
	"time"

	"meridian/cluster"
	"meridian/cluster/backup"
	"meridian/cluster/wait"
	"meridian/cmd/meridian/cli"
)

func (r *recoverer) showRollCall(call *cluster.RollCall) {
	var rows [][]string
	for _, h := range call.Nodes {
		role, log := "non-voter", "–"
		if h.Voter {
			role = "voter"
		}
		if h.Log.Index > 0 {
			log = fmt.Sprintf("term %d, index %d", h.Log.Term, h.Log.Index)
		}
		if h.Newest {
			log += " (newest)"
		}
		state, _, _ := strings.Cut(h.State, ". ") // without what it advises
		rows = append(rows, []string{h.ID, role, h.Address, log, cli.Printable(state)})
	}
	r.Table(r.Out, []string{"NODE", "ROLE", "ADDRESS", "LAST ENTRY", "STATE"}, rows)
	if fmt.Fprintln(r.Out); call.Allows(call.Missing()) != nil {
		return
	}
	missing := strings.Join(call.Missing(), ", ")
	fmt.Fprintf(r.Out, "! May be lost: writes that were acknowledged without %s, after its last entry. The longer it was away or cut off, the more.\n", call.Self)
	if made := r.newerBackup(call); made != nil {
		fmt.Fprintf(r.Out, "! %s has more than %s (index %d): restore that instead.\n", cli.Printable(made.File), call.Self, made.Index)
	}
	fmt.Fprintf(r.Out, "! %s may still be serving where this host can't reach them. Make sure that they are off.\n\n", missing)
}

// newerBackup returns a scheduled one that the others have made while the survivor was away, if its folder shows any.
func (r *recoverer) newerBackup(call *cluster.RollCall) *backup.Made {
	if r.node.Backups.To == "" {
		return nil
	}
	var all []backup.Made
	limit, cancel := context.WithTimeout(context.Background(), 3*time.Second) // it may have been on a host that is lost
	defer cancel()
	err := wait.InTime(limit, func() (err error) {
		all, err = backup.Folder(r.node.Backups.To).Backups(backup.Origin{Region: r.node.Region.ID, DataEpoch: call.DataEpoch})
		return err
	})
	if err != nil || len(all) == 0 || all[len(all)-1].Index <= call.Own().Log.Index {
		return nil
	}
	return &all[len(all)-1]
}
