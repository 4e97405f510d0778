package store

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store/storepb"
)

func TestLastPageOfKeysCostsWhatItShows(t *testing.T) {
	const total, size = 300, 10
	r := newRegion(t)
	r.many(total, func(i int) any { return createKey(i) })
	r.read(func(v *View) {
		page, _, err := v.Keys(total-size, size, nil)
		if err != nil || len(page) != size {
			t.Fatal(len(page), err)
		}
	})
	if read := r.store.caches.rowsListed.Load(); read > 2*size {
		t.Errorf("%d rows were read for a page of %d", read, size)
	}
}

func TestSearchResumesAndFillsNoCache(t *testing.T) {
	const total = 6
	r := newRegion(t)
	for i := range total {
		r.mustApply(createKey(i))
		r.mustApply(&storepb.CreateAlias{Name: fmt.Sprint("alias/Pay", i), KeyId: idOf(i)})
		r.mustApply(&storepb.TagKeys{KeyIds: [][]byte{idOf(i)}, Tags: []*storepb.Tag{{Key: "team", Value: "a"}}})
	}
	r.reopen()
	q := KeySearch{Text: "PAY", Tag: &TagMatch{Tag: Tag{Key: "team", Value: "a"}}, State: "Enabled", Now: time.Now()}
	r.read(func(v *View) {
		first, next, errFirst := v.SearchKeys(q, nil, total-1)
		rest, end, errRest := v.SearchKeys(q, next, 1)
		if errFirst != nil || errRest != nil || len(first) != total-1 || end != nil {
			t.Fatalf("%d matches, end %x: %v, %v", len(first), end, errFirst, errRest)
		}
		var found []crypto.KeyID
		for _, m := range slices.Concat(first, rest) {
			found = append(found, m.ID)
			attributes, err := v.PeekKeyAttributes(m.ID)
			if err != nil || attributes.Tags["team"] != "a" || !m.ByAlias {
				t.Errorf("%+v has %+v, %v", m, attributes, err)
			}
			_, keyCached := v.caches.keys.get(m.ID, v.Index())
			_, attributesCached := v.caches.attributes.get(m.ID, v.Index())
			if keyCached || attributesCached {
				t.Errorf("the search cached key %s", m.ID)
			}
		}
		listed, _, err := v.Keys(0, total, nil)
		if err != nil || !slices.EqualFunc(found, listed, func(id crypto.KeyID, k *Key) bool { return id == k.ID }) {
			t.Errorf("found %v, but the list is %v, %v", found, ids(listed), err)
		}
	})
}
