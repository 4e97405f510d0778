package backup

import (
	"bytes"
	"slices"
	"testing"

	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// newLinkedRegion returns a region that is ready to be paired with the region "r2".
func newLinkedRegion(t *testing.T) *region {
	r := newRegion(t)
	r.link("r2")
	level := &storepb.RaiseFeatureLevel{Level: store.PairLevel}
	r.apply(&storepb.Command{Body: &storepb.Command_RaiseFeatureLevel{RaiseFeatureLevel: level}})
	return r
}

// changePair changes the state of this region's pairing with region r2. It then applies the new state to the existing
// objects, such as keys.
func (r *region) changePair(state storepb.Pair_State, generation int64) {
	change := &storepb.ChangePair{State: state, Partner: "r2", PartnerAccount: "2", Generation: generation}
	r.apply(&storepb.Command{Body: &storepb.Command_ChangePair{ChangePair: change}})
	r.apply(&storepb.Command{Body: &storepb.Command_ConvertPair{ConvertPair: new(storepb.ConvertPair)}})
}

// A restore reads a backup and, optionally, a revocation list: a newer file that records what was revoked since the
// backup. If either shows that the region was paired, the restore must name the partner region. If the regions were
// unpaired after the backup, the restore brings the pairing back, and must list that among the changes that it undoes.
func TestRestoreNamesThePartner(t *testing.T) {
	r := newLinkedRegion(t)
	unpaired := r.backup()
	r.changePair(storepb.Pair_ACTIVE, 1)
	paired := r.backup()
	pairedList := r.listFile()
	r.changePair(storepb.Pair_ENDED, 0)
	ended := r.backup()
	endedList := r.listFile()

	for name, c := range map[string]struct {
		backup, list []byte
		partner      string
		undone       []Difference
	}{
		"never paired":            {unpaired, nil, "", nil},
		"paired in the backup":    {paired, nil, "r2", nil},
		"paired after the backup": {unpaired, pairedList, "r2", nil},
		"ended in the backup":     {ended, endedList, "", nil},
		"ended after the backup":  {paired, endedList, "r2", []Difference{{"partner", "r2", "paired", ""}}},
	} {
		checked := must.Get(r.check(c.backup, c.list))
		if got := checked.Sequel.Partner(checked.Inventory); got != c.partner {
			t.Errorf("%s: the partner is %q; want %q", name, got, c.partner)
		}
		if got := checked.Sequel.Undone(checked.Inventory); !slices.Equal(got, c.undone) {
			t.Errorf("%s: the restore undoes %v; want %v", name, got, c.undone)
		}
	}
}

func TestDiffNamesANewPartner(t *testing.T) {
	r := newLinkedRegion(t)
	before := r.backup()
	r.changePair(storepb.Pair_ACTIVE, 1)
	read := func(file []byte) *Reader { return must.Get(NewReader(t.Context(), bytes.NewReader(file))) }
	want := []Difference{{"partner", "r2", "", "paired"}}
	if got := must.Get(Diff(read(before), read(r.backup()))); !slices.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}
}

// A restore lists the keys with replicas that are left without a primary region, so that the operator can choose one. A
// key that is replicated because the region is paired needs no such choice, so the list must be empty here.
func TestRestoreAdvisesNoPromotionOfPairedKeys(t *testing.T) {
	r := newLinkedRegion(t)
	r.key(1, "r1")
	r.changePair(storepb.Pair_ACTIVE, 1)
	checked := must.Get(r.check(r.backup(), r.listFile()))
	r.wantIDs("without a primary region", checked.Changes.WithoutPrimary)
}
