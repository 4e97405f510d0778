package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/wait"
	"meridian/cmd/meridian/internal/cli"
)

func (r *recoverer) showRollCall(call *cluster.RollCall) {
	var rows [][]string
	for _, h := range call.Nodes {
		role := "non-voter"
		log := "–"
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
	fmt.Fprintln(r.Out)
	if call.Allows(call.Missing()) != nil {
		return
	}
	missing := strings.Join(call.Missing(), ", ")
	fmt.Fprintf(r.Out, "! May be lost: writes that were acknowledged without %s, after its last entry. The longer it was away or cut off, the more.\n", call.Self)
	if made := r.newerBackup(call); made != nil {
		fmt.Fprintf(r.Out, "! %s has more than %s (index %d): restore that instead.\n", cli.Printable(made.File), call.Self, made.Index)
	}
	if missing != "" {
		fmt.Fprintf(r.Out, "! %s may still be serving where this host can't reach them. Make sure that they are off.\n\n", missing)
	}
}

// newerBackup returns a scheduled one that the others have made while the survivor was away, if its folder shows any.
func (r *recoverer) newerBackup(call *cluster.RollCall) *protocol.BackupInfo {
	all, err := inFolder(r.node.Backups.To, func(f backup.Folder) ([]protocol.BackupInfo, error) {
		return f.Backups(backup.Origin{Region: r.node.Region.ID, DataEpoch: call.DataEpoch})
	})
	if err != nil || len(all) == 0 || all[len(all)-1].Index <= call.Own().Log.Index {
		return nil
	}
	return &all[len(all)-1]
}

// lists returns those of --destroyed, nil if there are none.
func (r *recoverer) lists() (*backup.Lists, error) {
	switch {
	case r.destroyed == "none":
		return nil, nil
	case r.destroyed != "":
		return backup.ReadLists(r.destroyed)
	}
	lists, err := inFolder(r.node.Backups.To, func(f backup.Folder) (*backup.Lists, error) { return backup.ReadLists(f.Lists(r.node.Region.ID)) })
	if err == nil && lists.Has(r.call.DataEpoch) {
		return lists, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(r.Err, "! The list of destroyed keys is not used:", cli.Printable(err.Error()))
	}
	return nil, nil
}

// inFolder does not wait for backups.to, which may have been on a host that is lost.
func inFolder[T any](to string, read func(backup.Folder) (T, error)) (none T, err error) {
	if to == "" {
		return none, fs.ErrNotExist
	}
	limit, cancel := context.WithTimeoutCause(context.Background(), 5*time.Second, errors.New(to+" does not answer"))
	defer cancel()
	var found T
	err = wait.InTime(limit, func() (err error) {
		found, err = read(backup.Folder(to))
		return err
	})
	if err != nil {
		return none, err
	}
	return found, nil
}
