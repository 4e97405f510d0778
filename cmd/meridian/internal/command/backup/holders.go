package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/backup"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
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
		return nil, fmt.Errorf("the keys %s open only one side, and the region did not say whether they "+
			"are node keys: %w",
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
