package store

// Commands become records, and records become the package's own types, field by field.

import (
	"testing"

	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/fields"
)

func TestDecodedKeyHasEveryField(t *testing.T) {
	decode := func(r *storepb.KeyRecord) any {
		k, _ := decodeKey(id(1), r)
		return k
	}
	fields.WantAllSet(t, decode(fields.Filled[storepb.KeyRecord]()))
	fields.WantAllUsed(t, decode, "ImportCreatedMs", "TermsChanged") // only commands read these
}

func TestDecodedVersionHasEveryField(t *testing.T) {
	decode := func(r *storepb.VersionRecord) any { return decodeVersion(id(1), crypto.VersionID{1}, r) }
	fields.WantAllSet(t, decode(fields.Filled[storepb.VersionRecord]()))
	fields.WantAllUsed(t, decode, "ReceivedMs") // only replication reads it
}

func TestDecodedRegionHasEveryField(t *testing.T) {
	decode := func(r *storepb.RegionRecord) any { return decodeRegion(r) }
	fields.WantAllSet(t, decode(fields.Filled[storepb.RegionRecord]()))
	fields.WantAllUsed(t, decode, "Restores") // see View.LastRestore
}
