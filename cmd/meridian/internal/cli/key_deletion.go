package cli

import (
	"fmt"
	"time"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// undeleteWindow is how long root can undelete a key after its waiting period. The region then purges the key.
const undeleteWindow = 3 * 24 * time.Hour

// BackupsOutlastDeletion follows the dates of a key's deletion and purge.
const BackupsOutlastDeletion = "Backups outlast both dates: each one from before the purge still holds the key."

// DeletionTime returns the end of a waiting period that starts now, in RFC 3339.
func DeletionTime(days int) string { return time.Now().UTC().AddDate(0, 0, days).Format(time.RFC3339) }

// PurgeDate returns the earliest day on which a key that is deleted at deleteAt is purged.
func PurgeDate(deleteAt string) string {
	at, err := time.Parse(time.RFC3339, deleteAt)
	if err != nil {
		return "an unknown day"
	}
	return at.Add(undeleteWindow).Format(time.DateOnly)
}

// DeletionFields returns the label and value pairs that say when a key is deleted and purged.
func DeletionFields(deleteAt string) []string {
	return []string{
		"  deleted", cliout.FormatDate(deleteAt) + ", after which only root can undelete it",
		"  purged", PurgeDate(deleteAt) + " at the earliest, after which data encrypted under it is lost",
		"  backups", "outlast both dates: each one from before the purge still holds the key",
	}
}

// CheckDeletedBy fails if a key's deletion is already scheduled for a later day than deleteAt. A repeated deletion keeps
// its date, so the caller would miss its deadline.
func CheckDeletedBy(k kms.Key, deleteAt string) error {
	if asked := cliout.FormatDate(deleteAt); k.DeleteAt != "" && cliout.FormatDate(k.DeleteAt) > asked {
		return fmt.Errorf("its deletion is already scheduled, for a later day than %s; to change the day, first run "+
			"meridian key undelete %s", asked, k.ID)
	}
	return nil
}

// IsDeletedEverywhere reports whether a key's deletion was scheduled for all its regions.
func IsDeletedEverywhere(k kms.Key) bool {
	return k.State == "PendingDeletion" && (!k.IsShared() || k.MultiRegion.LastOrder == "delete")
}
