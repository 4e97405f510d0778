package usage

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"meridian/crypto"
	"meridian/store/storetest/damage"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// The file of usage counts is corrupted one page at a time, in many ways. Its counts may be lost and the next save may
// fail, but the save after that must succeed.
func TestCountingContinuesAfterADamagedPage(t *testing.T) {
	r := newRegion(t, 1)
	n := r.nodes[0]
	count := func() {
		for i := range 100 {
			n.Count(key, v1, fmt.Sprint("user", i), 1, r.now)
		}
	}
	count()
	must.OK(t, n.runExclusive(t.Context(), n.save))
	good, err := os.ReadFile(n.cfg.Path)
	must.OK(t, err)
	lost := 0
	goodCommit := n.lastCommit
	for seed := range uint64(tier.Size(1, 5)) {
		for d := range damage.Sweep(good, seed, 1) {
			damage.Replace(t, n.cfg.Path, good)
			n.lastCommit = goodCommit
			d.Apply(t, n.cfg.Path)
			r.gather(Query{Key: &key})
			count()
			if n.runExclusive(t.Context(), n.save) != nil {
				lost++
			}
			if err := n.runExclusive(t.Context(), n.save); err != nil {
				t.Fatalf("%s: the second save returned %v; want no error", d.Name, err)
			}
		}
	}
	if lost == 0 {
		t.Error("no damage was found")
	}
}

// A key's use is saved, and the file is then corrupted so that a lookup could miss it. The report must show either that
// use or a gap in the counts, so that an operator does not delete the key as unused.
func TestDamageNeverMakesAUsedKeyLookUnused(t *testing.T) {
	used := crypto.KeyID{8, 8, 8, 8}
	flipInMetaPage := func(page int) func([]byte) []byte {
		return func(file []byte) []byte {
			file[page*os.Getpagesize()+40] ^= 1
			return file
		}
	}
	changeKey := func(to crypto.KeyID) func([]byte) []byte {
		return func(file []byte) []byte { return bytes.ReplaceAll(file, used[:], to[:]) }
	}
	for name, change := range map[string]func([]byte) []byte{
		"first meta page":  flipInMetaPage(0),
		"second meta page": flipInMetaPage(1),
		"smaller key":      changeKey(crypto.KeyID{0, 8, 8, 8}),
		"larger key":       changeKey(crypto.KeyID{24, 8, 8, 8}),
	} {
		for _, next := range []string{"query", "save", "start"} {
			t.Run(name+" before a "+next, func(t *testing.T) {
				r := newRegion(t, 1)
				n := r.nodes[0]
				must.OK(t, n.save())
				n.Count(used, v1, "app", 1, r.now)
				if next == "start" {
					n.Close()
				} else {
					must.OK(t, n.runExclusive(t.Context(), n.save))
				}
				file, err := os.ReadFile(n.cfg.Path)
				must.OK(t, err)
				must.OK(t, os.WriteFile(n.cfg.Path, change(file), 0o600))
				switch next {
				case "start":
					r.restart(n, 1)
				// Save counts for keys 7 and 9, which sort just before and after the used key. A lookup of the used key
				// then lands between two intact rows, and does not meet the corrupt one.
				case "save":
					n.Count(crypto.KeyID{7}, v1, "app", 1, r.now)
					n.Count(crypto.KeyID{9}, v1, "app", 1, r.now)
					t.Log("save:", n.runExclusive(t.Context(), n.save))
				}
				if report := r.gather(Query{Key: &used}); report.Last.IsZero() && report.Since.IsZero() {
					t.Error("got neither a use nor a gap in the counts; want one of them")
				}
			})
		}
	}
}
