package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// printPreflight prints a table of the members' last log entries and, if recovery is possible, its risks.
func (r *recoverer) printPreflight(preflight *node.RecoveryPreflight) {
	var rows [][]string
	for _, h := range preflight.Nodes {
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
		state, _, _ := strings.Cut(h.State, ". ") // drop the advice that follows the first sentence
		rows = append(rows, []string{h.ID, role, h.Address, log, cliout.Printable(state)})
	}
	r.Table(r.Out, []string{"NODE", "ROLE", "ADDRESS", "LAST ENTRY", "STATE"}, rows)
	fmt.Fprintln(r.Out)
	if preflight.Allows(preflight.Missing()) != nil {
		return
	}
	missing := strings.Join(preflight.Missing(), ", ")
	fmt.Fprintf(r.Out, "! May be lost: writes that were acknowledged without %s, after its last log entry. The longer "+
		"it was down or partitioned, the more writes are affected.\n", preflight.Self)
	if newer := r.findNewerBackup(preflight); newer != nil {
		fmt.Fprintf(r.Out, "! %s has newer data than %s (index %d): restore that backup instead.\n",
			cliout.Printable(newer.File), preflight.Self, newer.Index)
	}
	if missing != "" {
		fmt.Fprintf(r.Out,
			"! %s may still be serving but unreachable from this host. Make sure that they are stopped.\n\n", missing)
	}
}

// findNewerBackup returns the latest scheduled backup if it is ahead of this node's log, which happens when the other
// members made it while this node was down. It returns nil otherwise, and also if the backups cannot be read.
func (r *recoverer) findNewerBackup(preflight *node.RecoveryPreflight) *protocol.BackupInfo {
	all, err := readBackupDir(r.node.Backups.To, func(f backup.Dir) ([]protocol.BackupInfo, error) {
		return f.Backups(backup.Origin{Region: r.node.Region.ID, DataEpoch: preflight.DataEpoch})
	})
	if err != nil || len(all) == 0 || all[len(all)-1].Index <= preflight.Own().Log.Index {
		return nil
	}
	return &all[len(all)-1]
}

// readDestroyedLists reads the lists of destroyed keys from --destroyed, or by default from backups.to. It returns nil
// for "none", and if the default file is missing, unreadable or has no list for this data epoch.
func (r *recoverer) readDestroyedLists() (*backup.RevocationFile, error) {
	switch {
	case r.destroyed == "none":
		return nil, nil
	case r.destroyed != "":
		return backup.ReadRevocationFile(r.destroyed)
	}
	lists, err := readBackupDir(r.node.Backups.To, func(f backup.Dir) (*backup.RevocationFile, error) {
		return backup.ReadRevocationFile(f.ListPath(r.node.Region.ID))
	})
	if err == nil && lists.HasEpoch(r.preflight.DataEpoch) {
		return lists, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(r.Err, "! The list of destroyed keys is not used:", cliout.Printable(err.Error()))
	}
	return nil, nil
}

// readBackupDir calls read on the backup directory and gives up after five seconds, because the directory may be
// mounted from a host that is lost. An empty dir yields fs.ErrNotExist.
func readBackupDir[T any](dir string, read func(backup.Dir) (T, error)) (zero T, err error) {
	if dir == "" {
		return zero, fs.ErrNotExist
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), 5*time.Second, errors.New(dir+" is not responding"))
	defer cancel()
	var found T
	err = wait.Await(ctx, func() (err error) {
		found, err = read(backup.Dir(dir))
		return err
	})
	if err != nil {
		return zero, err
	}
	return found, nil
}
