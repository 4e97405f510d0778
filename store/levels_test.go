package store

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/crypto"
	"meridian/store/storepb"
)

// Every field that was added to a command, result or record since FloorLevel must be assigned a feature level,
// which keeps it unused until all nodes are upgraded. Otherwise it could reach an older node, which stops at an unknown
// field. Also, no released field may be removed.
func TestFieldsHaveLevels(t *testing.T) {
	text, err := os.ReadFile("testdata/fields-level-10.txt")
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Fields(string(text))
	neverStored := []protoreflect.Name{ // messages that are only sent to other regions
		"SyncRequest", "SyncMaterial", "SyncResponse", "KeyReport", "AccessSecret", "PairContents", "PairReport",
		"MissingVersions", "PairTotals",
	}
	var all []string
	for _, file := range []protoreflect.FileDescriptor{
		storepb.File_store_storepb_command_proto, storepb.File_store_storepb_record_proto,
		storepb.File_store_storepb_replica_proto, storepb.File_store_storepb_pair_proto,
	} {
		for i := range file.Messages().Len() {
			message := file.Messages().Get(i)
			if slices.Contains(neverStored, message.Name()) {
				continue
			}
			fields := message.Fields()
			for j := range fields.Len() {
				all = append(all, string(fields.Get(j).FullName()))
			}
		}
	}
	for _, name := range all {
		level, later := fieldLevels[protoreflect.FullName(name)]
		if !later {
			level, later = fieldLevels[protoreflect.FullName(name).Parent()]
		}
		switch {
		case slices.Contains(released, name) && later:
			t.Errorf("%s exists at FloorLevel, but has level %d", name, level)
		case !slices.Contains(released, name) && !later:
			t.Errorf("%s is new: give it a level in fieldLevels", name)
		case later && (level <= FloorLevel || level > FeatureLevel):
			t.Errorf("%s has level %d; want one above %d and at most %d", name, level, FloorLevel, FeatureLevel)
		}
	}
	for _, name := range released {
		if !slices.Contains(all, name) {
			t.Errorf("the released field %s is gone, so stored data cannot be read", name)
		}
	}
}

// The KeyState enum must not get new values. Feature levels protect older builds only from new fields (see
// fieldLevels), so a new enum value would reach nodes that do not know it.
func TestKeyStateHasNoNewValues(t *testing.T) {
	states := storepb.KeyState(0).Descriptor().Values()
	// The count leaves out the zero value. It includes DELETED, which is safe because it is stored only once the region
	// has reached the feature level GuardLevel.
	if n := states.Len() - 1; n != 5 {
		t.Errorf("there are %d states of keys, and older builds know 5", n)
	}
}

// A command needs the highest feature level of any field that it sets, however deeply nested. The test uses invented
// levels.
func TestLevelOf(t *testing.T) {
	levels := map[protoreflect.FullName]uint32{
		"meridian.store.Command.create_alias": 3, // a kind of command
		"meridian.store.CreateKey.policy":     4, // a field of a command
		"meridian.store.Tag.value":            5, // inside a list
		"meridian.store.Nonce.nonce":          6, // inside a nested message
	}
	tagged := createKey(1)
	tagged.Tags = []*storepb.Tag{{Key: "a"}, {Key: "b", Value: "1"}}
	withPolicy := createKey(1)
	withPolicy.Policy = "{}"
	r := newRegion(t)
	for _, tt := range []struct {
		name string
		body any
		want uint32
	}{
		{"of the first level", createKey(1), 1},
		{"a new body", &storepb.CreateAlias{Name: "alias/a"}, 3},
		{"a new field", withPolicy, 4},
		{"a new field in a list", tagged, 5},
	} {
		c := r.command(tt.body)
		if got := highestLevel(c.ProtoReflect(), levels, crypto.Algorithm.FeatureLevel); got != tt.want {
			t.Errorf("%s: level %d, want %d", tt.name, got, tt.want)
		}
		c.Nonce = &storepb.Nonce{Nonce: "n"}
		if got := highestLevel(c.ProtoReflect(), levels, crypto.Algorithm.FeatureLevel); got != 6 {
			t.Errorf("%s with a nonce: level %d, want 6", tt.name, got)
		}
	}
	if got := LevelOf(r.command(createKey(1))); got != FloorLevel {
		t.Errorf("creating a key needs level %d, want %d", got, FloorLevel)
	}
	if got := LevelOf(r.command(&storepb.RaiseFeatureLevel{Level: FeatureLevel})); got != FirstFeatureLevel {
		t.Errorf("raising the level needs level %d, want %d", got, FirstFeatureLevel)
	}
}

// A region's feature level can only rise, and survives a restart. Apply fails on a level that this build does not know.
func TestRaiseFeatureLevel(t *testing.T) {
	r := newRegion(t)
	level := func() (level uint32) {
		r.read(func(v *View) {
			region, _ := v.Region()
			level = region.FeatureLevel
		})
		return level
	}
	before := r.hash()
	r.mustApply(&storepb.RaiseFeatureLevel{Level: FirstFeatureLevel})
	wantEqual(t, "level", level(), FirstFeatureLevel)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: FeatureLevel})
	r.mustApply(&storepb.RaiseFeatureLevel{Level: FirstFeatureLevel}) // the level never decreases
	r.reopen()
	wantEqual(t, "level after raising it", level(), FeatureLevel)
	if r.hash() == before {
		t.Error("raising the level did not change the state hash")
	}
	r.check()

	unknown := r.entry(r.command(&storepb.RaiseFeatureLevel{Level: FeatureLevel + 1}))
	if _, err := r.store.Apply([]Entry{unknown}); !errors.Is(err, ErrUnknownCommand) {
		t.Errorf("raising to an unknown level returned %v, want ErrUnknownCommand", err)
	}
}
