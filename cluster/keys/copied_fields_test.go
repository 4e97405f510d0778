package keys

import (
	"testing"

	"meridian/store"
	"meridian/store/storetest/fields"
)

func TestCommandHasEveryFieldOfANewVersion(t *testing.T) {
	build := func(v *NewVersion) any { return AddVersion(fields.Filled[store.Key](), *v).GetAddKeyVersion() }
	fields.WantAllSet(t, build(fields.Filled[NewVersion]()))
	fields.WantAllUsed(t, build, "Place.Region", "Place.Purpose", "Place.Name") // only the wrapping needs these
}
