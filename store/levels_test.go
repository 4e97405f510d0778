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

// TestFieldsHaveLevels holds the fields of commands, results and records against
// those of the first release. Another one is new, and needs a level: without one it
// would be used in regions whose older nodes end at it. None of the first may go.
func TestFieldsHaveLevels(t *testing.T) {
	text, err := os.ReadFile("testdata/fields-level-1.txt")
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Fields(string(text))
	neverStored := []protoreflect.Name{ // only sent to regions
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
			t.Errorf("%s is of the first release and has level %d", name, level)
		case !slices.Contains(released, name) && !later:
			t.Errorf("%s is new: give it a level in fieldLevels", name)
		case later && (level <= FirstFeatureLevel || level > FeatureLevel):
			t.Errorf("%s has level %d; this build knows 1 to %d", name, level, FeatureLevel)
		}
	}
	for _, name := range released {
		if !slices.Contains(all, name) {
			t.Errorf("%s of the first release is gone: what it wrote can't be read", name)
		}
	}
}

// TestValuesAreOfTheFirstLevel wants no new value in a field of the first release: see fieldLevels.
func TestValuesAreOfTheFirstLevel(t *testing.T) {
	states := storepb.KeyState(0).Descriptor().Values()
	if n := states.Len() - 1; n != 5 { // DELETED is in no command, and in no record below GuardLevel
		t.Errorf("there are %d states of keys, and older builds know 5", n)
	}
}

// TestLevelOf gives fields levels of their own and looks for them in commands.
func TestLevelOf(t *testing.T) {
	levels := map[protoreflect.FullName]uint32{
		"meridian.store.Command.create_alias": 3, // a body
		"meridian.store.CreateKey.policy":     4, // a field of one
		"meridian.store.Tag.value":            5, // inside a list
		"meridian.store.Nonce.nonce":          6, // inside a message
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
	if got := LevelOf(r.command(&storepb.RaiseFeatureLevel{Level: FeatureLevel})); got != FirstFeatureLevel {
		t.Errorf("raising the level needs level %d", got)
	}
}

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
	if level() != FirstFeatureLevel {
		t.Errorf("level %d", level())
	}
	r.mustApply(&storepb.RaiseFeatureLevel{Level: FeatureLevel})
	r.mustApply(&storepb.RaiseFeatureLevel{Level: FirstFeatureLevel}) // never goes back
	r.reopen()
	if level() != FeatureLevel {
		t.Errorf("after it was raised the level is %d", level())
	}
	if r.hash() == before {
		t.Error("the state hash does not tell the level")
	}
	r.check()

	unknown := r.entry(r.command(&storepb.RaiseFeatureLevel{Level: FeatureLevel + 1}))
	if _, err := r.store.Apply([]Entry{unknown}); !errors.Is(err, ErrUnknownCommand) {
		t.Errorf("a level that this build does not know: %v", err)
	}
}
