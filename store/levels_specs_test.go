package store

import (
	"strings"
	"testing"

	"meridian/crypto"
	"meridian/store/storepb"
)

// A region raises its feature level only once all its nodes support the new level. A key spec that was added after the
// first release must therefore require a level that older builds do not support. Otherwise a region could use the spec
// while some of its nodes do not know it.
func TestNewSpecsHaveNewLevels(t *testing.T) {
	const lastLevelWithoutNewSpecs = 7
	for _, spec := range crypto.KeySpecs() {
		a := crypto.AlgorithmOf(spec)
		switch level, isOriginal := a.FeatureLevel(), a <= crypto.AlgorithmSM2; {
		case isOriginal && level != FirstFeatureLevel:
			t.Errorf("%s has level %d, want 1: the first release has it", spec, level)
		case !isOriginal && (level <= lastLevelWithoutNewSpecs || level > FeatureLevel):
			t.Errorf("%s has level %d, want a level above %d and at most FeatureLevel (%d)",
				spec, level, lastLevelWithoutNewSpecs, FeatureLevel)
		}
	}
}

// A region's feature level says which features all its nodes support. A Raft command requires the level that introduced
// each key spec or algorithm in it. The test pretends that level 20 introduced SM4, whereas P-256 has been there since
// level 1.
func TestACommandNeedsTheLevelOfItsSpecs(t *testing.T) {
	const newLevel = 20
	specLevel := func(a crypto.Algorithm) uint32 {
		if a == crypto.AlgorithmXSM4GCM {
			return newLevel
		}
		return a.FeatureLevel()
	}
	r := newRegion(t)
	for a, want := range map[crypto.Algorithm]uint32{crypto.AlgorithmXSM4GCM: newLevel, crypto.AlgorithmECP256: 1} {
		for _, body := range []any{
			&storepb.CreateKey{Spec: a.Spec()},
			&storepb.CreateKey{Algorithm: uint32(a)},
			&storepb.AddKeyVersion{Algorithm: uint32(a)},
			&storepb.ImportKeyMaterial{Algorithm: uint32(a)},
			&storepb.SyncReplicas{Keys: []*storepb.KeyShare{{}, {Spec: a.Spec()}}},
		} {
			if got := highestLevel(r.command(body).ProtoReflect(), nil, specLevel); got != want {
				t.Errorf("%T %v needs level %d, want %d", body, body, got, want)
			}
		}
	}
}

// While a region's feature level is below that of a key spec, a command with that spec is rejected as unknown. An older
// build rejects it in the same way, so all nodes get the same result.
func TestASpecIsUnknownBelowItsLevel(t *testing.T) {
	for _, spec := range crypto.KeySpecs() {
		a := crypto.AlgorithmOf(spec)
		level := a.FeatureLevel()
		create := createKey(1)
		create.Spec = spec
		create.Algorithm = uint32(a)
		sync := syncOfKey("r1", 1, baseTimestamp, 1)
		sync.Keys[0].Spec = omitDefault(spec, defaultSpec)

		if err := checkNewKey(create, level); err != nil {
			t.Errorf("CreateKey of %s at level %d: %v, want no error", spec, level, err)
		}
		if err := checkSyncAt(sync, level); err != nil {
			t.Errorf("SyncReplicas of %s at level %d: %v, want no error", spec, level, err)
		}
		rejected, _ := checkNewKey(create, level-1).(rejectedCommandError)
		if want := `spec "` + spec + `"`; rejected.result.GetWhat() != want {
			t.Errorf("CreateKey of %s at level %d: %v, want INVALID with %s", spec, level-1, rejected.result, want)
		}
		if err := checkSyncAt(sync, level-1); err == nil || !strings.Contains(err.Error(), "unknown spec") {
			t.Errorf("SyncReplicas of %s at level %d: %v, want an unknown spec", spec, level-1, err)
		}

		r := newRegion(t)
		if level > FirstFeatureLevel {
			r.mustApply(&storepb.RaiseFeatureLevel{Level: level - 1})
			r.mustReject(storepb.Code_INVALID, create)
			r.mustApply(&storepb.RaiseFeatureLevel{Level: level})
		}
		r.mustApply(create)
	}
}

// Importing a key pair needs a higher feature level than generating one.
func TestKeyPairCanBeImportedOnlyFromItsImportLevel(t *testing.T) {
	level := crypto.AlgorithmECP256.ImportLevel()
	create := importKey(1)
	create.Spec = "EC_P256"
	r := newRegion(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: level - 1})
	r.wantRejected(invalidResult(`origin "EXTERNAL" of a key of spec "EC_P256"`), create)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: level})
	r.mustApply(create)
}
