package backup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/keys/custody"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/config"
)

// restoreNeed is something that a restore requires, and that a check or drill has not tested.
type restoreNeed string

const (
	needsRecoveryKey restoreNeed = "recovery_key" // a restore with the same arguments fails without --recovery-key
	needsOfflineKey  restoreNeed = "offline_key"  // only a node key was tested, which a rotation deletes
	needsProvider    restoreNeed = "provider"     // the restored node inherits a seal.type other than file
)

var restoreNeedTexts = map[restoreNeed]string{
	needsRecoveryKey: "--recovery-key",
	needsOfflineKey:  "a recovery or shared key once this node key is gone",
	needsProvider:    "the provider or --set seal.type=file",
}

// withRestoreNeeds qualifies the outcome of a check or drill, so that it does not promise a restore that would fail.
func withRestoreNeeds(outcome string, needs []restoreNeed) string {
	if len(needs) == 0 {
		return outcome
	}
	var texts []string
	for _, need := range needs {
		texts = append(texts, restoreNeedTexts[need])
	}
	return outcome + ", but a restore needs " + strings.Join(texts, ", and ")
}

// findRestoreNeeds sets o.needs, and prints a warning with advice for each entry.
func (o *offlineBackup) findRestoreNeeds() error {
	o.checkGivenKey()
	if err := o.checkRemainingHolders(); err != nil {
		return err
	}
	o.checkProvider()
	return nil
}

func (o *offlineBackup) addNeed(need restoreNeed, warning string) {
	o.needs = append(o.needs, need)
	fmt.Fprintln(o.Err, "!", warning)
}

// checkGivenKey warns if the key that opened the backup is a node key, or has been removed according to the list of
// destroyed keys.
func (o *offlineBackup) checkGivenKey() {
	id := o.file.RootKey.ID
	for _, h := range custody.DescribeHolders(o.checked.OpenedKeyring().Content) {
		if h.KeyID == id && h.Kind == protocol.HolderNode {
			o.addNeed(needsOfflineKey, fmt.Sprintf("The backup was opened with a node key (%s), which is lost with "+
				"its host and deleted by the next rotation. Test your offline key with --root-key FILE.", h.Name))
		}
	}
	for _, h := range o.checked.Sequel.KeyHolders {
		if h.KeyID == id && h.Kind != protocol.HolderNode && h.WasRemoved() {
			fmt.Fprintf(o.Err, "! The given key (%s) has been removed from the region since the backup. It opens no "+
				"later backup, and a restored region does not keep it.\n", h.Name)
		}
	}
}

// checkRemainingHolders warns if the restored region would have no shared or recovery key, which a restore rejects.
func (o *offlineBackup) checkRemainingHolders() error {
	reset := custody.Reset{
		Keyring: o.checked.OpenedKeyring(),
		Region:  o.checked.KeyringRegion(),
		NodeID:  scratchID,
		Host:    keys.HostKeys{Seal: o.file.RootKey.Provider},
		Listed:  o.checked.Sequel.KeyHolders,
	}
	if !reset.IsNeeded() {
		return nil
	}
	_, _, err := reset.Holders(time.Now())
	if errors.Is(err, custody.ErrNoHolder) {
		o.addNeed(needsRecoveryKey, "A restore needs another key too, because "+err.Error())
		return nil
	}
	return err
}

// checkProvider warns if the restored node would protect its key with a provider, which a new host may lack.
func (o *offlineBackup) checkProvider() {
	settings := o.checked.Settings.Values
	switch {
	case slices.Contains(settings, "seal.type="+config.SealCommand):
		o.addNeed(needsProvider, "The region has seal.type command, and its programs are not in the backup. "+
			"For a restore on a new host, "+config.ProgramAdvice)
	case slices.Contains(settings, "seal.type="+config.SealTransit):
		o.addNeed(needsProvider, "The region has seal.type transit, and its token is not in the backup. "+
			"For a restore on a new host, provide a token file, or add --set seal.type=file")
	}
}
