package actions_test

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/store/storepb"
)

// BenchmarkSearchKeys compares the CPU time for one page of results in a region of 10,000 keys with that in a region of
// 1,000 keys. The caller is an ordinary user and not root, so the time includes evaluating its policies.
func BenchmarkSearchKeys(b *testing.B) {
	sizes := [2]int{1000, 10_000}
	var viewers [2]*apitest.Harness
	for i, keys := range sizes {
		h := apitest.NewHarness(b, api.Limits{})
		h.AddKeys(b, keys)
		viewers[i] = h.NewViewer(b)
	}
	for name, query := range map[string]func(keys int) params{
		"first page":     func(int) params { return nil },
		"last page":      func(keys int) params { return params{"PageNumber": fmt.Sprint(keys / 25)} },
		"no match":       func(int) params { return params{"Text": "absent"} },
		"all keys match": func(int) params { return params{"TagKey": "team"} },
	} {
		b.Run(name, func(b *testing.B) {
			var spent [2]time.Duration
			for b.Loop() {
				for i, viewer := range viewers {
					start := apitest.CPUTime(b, unix.CLOCK_PROCESS_CPUTIME_ID)
					viewer.OK(b, "SearchKeys", apitest.With(query(sizes[i]), "PageSize", "25"))
					spent[i] += apitest.CPUTime(b, unix.CLOCK_PROCESS_CPUTIME_ID) - start
				}
			}
			b.ReportMetric(float64(spent[1].Microseconds())/float64(b.N), "cpu-µs/large-page")
			b.ReportMetric(float64(spent[1])/float64(spent[0]), "large/small")
		})
	}
}

// BenchmarkListKeyUsers measures a region at its limit of 1000 users: the caller, and 999 with a different policy each.
func BenchmarkListKeyUsers(b *testing.B) {
	h := apitest.NewHarness(b, api.Limits{})
	viewer := h.NewViewer(b)
	h.Fill(b, 999, func(name string) *storepb.Command {
		text := apitest.Document(apitest.Allow("kms:Encrypt kms:Decrypt", "*", apitest.ForApp(name)),
			apitest.Allow("kms:Describe* kms:List*", "*"))
		p := &storepb.NamedPolicy{
			Name: name, DefaultVersion: 1, LastVersion: 1,
			Versions: []*storepb.PolicyVersion{{Number: 1, Document: text}},
		}
		set := &storepb.SetNamedPolicy{Name: name, Policy: p, Limit: 1000}
		return &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: set}}
	})
	h.Fill(b, 999, func(name string) *storepb.Command {
		u := &storepb.User{Id: name, Name: name, Policies: []*storepb.Attachment{{Name: name}}}
		set := &storepb.SetUser{Name: name, User: u, Limit: 1000}
		return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}}
	})
	question := params{"KeyId": h.NewKey(b)}
	for b.Loop() {
		if total := viewer.OK(b, "ListKeyUsers", question).Number("TotalCount"); total != 1000 {
			b.Fatalf("%d users have a permission, want 1000", total)
		}
	}
}
