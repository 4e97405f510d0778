package store

import (
	"fmt"
	"strings"
	"testing"

	"meridian/store/policy"
	"meridian/store/storepb"
)

func TestKeyPolicy(t *testing.T) {
	r := newRegion(t)
	r.mustApply(createKey(1))
	for _, policy := range []string{"", "{}", "{}", `{"Version":"1"}`, "", "", "{}"} {
		result := r.mustApply(&storepb.SetKeyPolicy{KeyId: idOf(1), Policy: policy})
		if k, ok := KeyOf(result); !ok || k.hasPolicy != (policy != "") {
			t.Errorf("%q: the result carries %+v", policy, k)
		}
		r.read(func(v *View) {
			if got, err := v.Policy(id(1)); err != nil || got.GetPolicy() != policy {
				t.Errorf("policy %q, %v; want %q", got, err, policy)
			}
		})
		r.check()
	}
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(1), Days: 7})
	r.timestamp += 7 * dayMs
	r.mustApply(&storepb.DestroyKeys{KeyIds: [][]byte{idOf(1)}})
	r.check()
}

func offers(t *testing.T, v *View, action string) bool {
	p, err := v.AttachedPolicy("p")
	if err != nil {
		t.Fatal(err)
	}
	return p.AllowsAction(action)
}

// termsOf says what a view has for key 1: its tags, whether its policy lets ann in, and whether p is at its first version.
func termsOf(t *testing.T, v *View) string {
	terms, err := v.KeyAttributes(id(1))
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(terms.Tags, policy.Allowed(&policy.Request{User: "id-ann", Action: "kms:Decrypt"}, nil, terms.Policy), offers(t, v, "kms:Decrypt"))
}

// granting names ann, who had an id then; without one the policy is not judged.
func granting(id string) *storepb.SetKeyPolicy {
	principal := `"Principal":{"RAM":"` + policy.UserARN(initRegion().Account, "ann") + `"},"Action"`
	c := &storepb.SetKeyPolicy{KeyId: idOf(1), Policy: strings.Replace(allowing("*"), `"Action"`, principal, 1)}
	if id != "" {
		c.Principals = &storepb.Principals{Users: []*storepb.Principal{{Name: "ann", Id: id}}}
	}
	return c
}

func TestViewsJudgeByTheirOwnTermsAndPolicies(t *testing.T) {
	r := accessRegion(t)
	type kept struct {
		view *View
		want string
	}
	var all []kept
	after := func(want string, bodies ...any) {
		t.Helper()
		for _, body := range bodies {
			r.mustApply(body)
		}
		all = append(all, kept{r.view(), want})
		for _, k := range append(all[len(all)-1:len(all):len(all)], all...) { // the newest before and after the others
			if got := termsOf(t, k.view); got != k.want {
				t.Fatalf("at %d the view of %d has %s, want %s", r.index, k.view.Index(), got, k.want)
			}
		}
	}
	after("map[] false true")
	after("map[a:1] false true", tagging([]int{1}, "a=1"))
	after("map[a:2] false true", tagging([]int{2, 1}, "a=2"))
	after("map[a:2] false true", granting(""))
	after("map[a:2] true true", granting("id-ann"))
	after("map[a:2] false true", granting("id-of-an-earlier-ann"))
	after("map[a:2] true false", granting("id-ann"), r.choosing("p", 2))
	r.delete(1)
	after("map[] false false")
	after("map[a:2] true false", &storepb.UndeleteKey{KeyId: idOf(1)})
	after("map[] true true", untagging([]int{1}, "a"), r.choosing("p", 1))
	after("map[b:] false true", tagging([]int{1}, "b"), &storepb.SetKeyPolicy{KeyId: idOf(1)})
}

func TestTermsAndPoliciesAreCompiledOnce(t *testing.T) {
	r := accessRegion(t)
	r.mustApply(granting("id-ann"))
	v := r.view()
	if n := testing.AllocsPerRun(10, func() {
		if terms, err := v.KeyAttributes(id(1)); err != nil || terms.Policy == nil || !offers(t, v, "kms:Decrypt") {
			t.Fatalf("KeyAttributes returned %+v, %v; "+
				`want Policy != nil, offers(t, v, "kms:Decrypt") = true and no error`, terms, err)
		}
	}); n != 0 {
		t.Errorf("got %v allocations; want 0", n)
	}
}

// Nodes of older builds would come to another state hash.
func TestChangedTermsAreNotNotedBeforeTheirLevel(t *testing.T) {
	r, c := guardedRegion(t), createKey(1)
	c.Policy = "{}"
	r.mustApply(c)
	r.mustApply(tagging([]int{1}, "a"))
	if k := r.mustApply(granting("")).Key; k.TermsChanged != 0 {
		t.Errorf("k = %+v; want TermsChanged = 0", k)
	}
}
