package api

import (
	"fmt"
	"testing"

	"meridian/store/storepb"
)

// BenchmarkSearchKeys measures one page as a user, whose policies are evaluated, in regions of two sizes.
func BenchmarkSearchKeys(b *testing.B) {
	for _, keys := range []int{1000, 10_000} {
		h := newHarness(b, Limits{})
		h.addKeys(b, keys)
		viewer := h.newViewer(b)
		for _, query := range []params{
			{"PageNumber": "1"}, {"PageNumber": fmt.Sprint(keys / 25)}, {"Text": "key-999"}, {"TagKey": "team"},
		} {
			b.Run(fmt.Sprint(keys, " keys/", query), func(b *testing.B) {
				for b.Loop() {
					viewer.ok(b, "SearchKeys", with(query, "PageSize", "25"))
				}
			})
		}
	}
}

// BenchmarkListKeyUsers measures a region with the most users, each of whom has a different policy.
func BenchmarkListKeyUsers(b *testing.B) {
	h := newHarness(b, Limits{})
	viewer := h.newViewer(b)
	h.fill(b, 999, func(name string) *storepb.Command {
		text := document(allow("kms:Encrypt kms:Decrypt", "*", forApp(name)), allow("kms:Describe* kms:List*", "*"))
		p := &storepb.NamedPolicy{
			Name: name, DefaultVersion: 1, LastVersion: 1,
			Versions: []*storepb.PolicyVersion{{Number: 1, Document: text}},
		}
		set := &storepb.SetNamedPolicy{Name: name, Policy: p, Limit: 1000}
		return &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: set}}
	})
	h.fill(b, 999, func(name string) *storepb.Command {
		u := &storepb.User{Id: name, Name: name, Policies: []*storepb.Attachment{{Name: name}}}
		set := &storepb.SetUser{Name: name, User: u, Limit: 1000}
		return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}}
	})
	question := params{"KeyId": h.newKey(b)}
	for b.Loop() {
		if total := viewer.ok(b, "ListKeyUsers", question).number("TotalCount"); total != 1000 {
			b.Fatalf("%d users have a permission, want 1000", total)
		}
	}
}
