package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/custody"
	"meridian/cluster/keys"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
)

// diffHolders returns the shared and recovery keys that open only one of two backups. A manifest has only their ids,
// so the region is asked for their names and kinds. An error says why the result may be incomplete.
func diffHolders(ctx context.Context, s *cli.Session, saved, current *backup.Manifest) ([]backup.Difference, error) {
	var ids []string
	for _, k := range slices.Concat(saved.Keyrings, current.Keyrings) {
		if saved.HasHolder(k.KeyID) != current.HasHolder(k.KeyID) {
			ids = append(ids, k.KeyID)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	described, err := s.DescribeKeyring(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("the keys %s open only one side, and the region did not say whether they are node keys: %w",
			strings.Join(ids, ", "), err)
	}
	var differences []backup.Difference
	known := slices.Concat(described.Keyring.Holders, described.Keyring.FormerHolders)
	for _, h := range known {
		if slices.Contains(ids, h.KeyID) && h.Kind != protocol.HolderNode {
			d := backup.Difference{Kind: "key holder", Name: h.Name}
			if saved.HasHolder(h.KeyID) {
				d.Backup = fmt.Sprintf("%s key %s", h.Kind, h.KeyID)
			} else {
				d.Region = fmt.Sprintf("%s key %s", h.Kind, h.KeyID)
			}
			differences = append(differences, d)
		}
		ids = slices.DeleteFunc(ids, func(id string) bool { return id == h.KeyID })
	}

	// A region forgets the node keys that it replaces. It lacks other keys only after a restore, or after it has merged
	// its oldest former holders into one entry without a key id.
	hasMerged := slices.ContainsFunc(known, func(h protocol.KeyHolder) bool { return h.KeyID == "" })
	if len(ids) > 0 && (hasMerged || saved.DataEpoch != current.DataEpoch) {
		return differences, fmt.Errorf("the region has no record of the keys %s, which open the backup and may be "+
			"former node keys", strings.Join(ids, ", "))
	}
	return differences, nil
}

// warnAboutRestore prints the flags that a restore of the backup would need in addition, and warns if the list of
// destroyed keys says that the given key has been removed.
func (o *offlineBackup) warnAboutRestore() error {
	reset := custody.Reset{
		Keyring: o.checked.OpenedKeyring(),
		Region:  o.checked.KeyringRegion(),
		NodeID:  scratchID,
		Host:    keys.HostKeys{Seal: o.file.RootKey.Provider},
		Listed:  o.checked.Sequel.KeyHolders,
	}
	for _, h := range reset.Listed {
		if h.KeyID == o.file.RootKey.ID && h.Kind != protocol.HolderNode && h.WasRemoved() {
			fmt.Fprintf(o.Err, "! The given key (%s) has been removed from the region since the backup. It opens no "+
				"later backup, and a restored region does not keep it.\n", h.Name)
		}
	}
	if reset.IsNeeded() {
		_, _, err := reset.Holders(time.Now())
		if errors.Is(err, custody.ErrNoHolder) {
			fmt.Fprintf(o.Err, "! A restore needs another key too, because %v\n", err)
		} else if err != nil {
			return err
		}
	}
	if slices.Contains(o.checked.Settings.Values, "seal.type="+config.SealCommand) {
		fmt.Fprintf(o.Err, "! The region has seal.type command, and its programs are not in the backup. For a restore "+
			"on a new host, %s\n", config.ProgramAdvice)
	}
	return nil
}
