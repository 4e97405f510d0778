package custody

import (
	"testing"

	"meridian/store/storepb"
	"meridian/store/storetest/fields"
)

// A restore learns of former key holders from their descriptions in the revocation list.
func TestDescriptionKeepsEveryFieldOfAFormerHolder(t *testing.T) {
	describe := func(h *storepb.KeyHolder) any {
		return describeHolders(new(storepb.KeyringContent), []*storepb.KeyHolder{h})[0]
	}
	holder := fields.Filled[storepb.KeyHolder]()
	holder.Kind = storepb.KeyHolder_RECOVERY
	described := describeHolders(new(storepb.KeyringContent), []*storepb.KeyHolder{holder})[0]
	fields.WantAllUsed(t, describe, "PublicKey", "AuthKey", "Stale")
	fields.WantSame(t, holder, formerHolder(described), "PublicKey", "AuthKey", "Stale", "ProvedMs", "LeftOut")
}
