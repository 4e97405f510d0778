package policy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// A Comparer compares permissions before and after a change of policies. It groups resources into classes, so that it
// can reuse results. With random policies and resources, two resources of one class must always match the same
// statements.
func TestSameStatementsApplyToAllResourcesOfAClass(t *testing.T) {
	tier.Slow(t)
	d := generator{rand.New(rand.NewPCG(3, 4))}
	repeated := 0
	for range 400 {
		var c Comparer
		var subjects []*Subject
		for _, name := range someUsers[d.IntN(len(someUsers)):] {
			user := User{ID: "id-" + name, Name: name, IsForeign: d.IntN(2) == 0}
			kept := d.policy(t, false).compiled
			subjects = append(subjects, c.AddSubject(user, []*Policy{kept}, []*Policy{kept, d.policy(t, false).compiled}))
		}
		// The last two key policies differ only in the user that they name.
		ofKeys := []*Policy{nil, d.policy(t, true).compiled, keyPolicyFor("ann"), keyPolicyFor("eve")}
		seen := map[Class][]uint64{}
		for range 300 {
			r, _ := d.request()
			resource := Resource{ARN: r.Resource, Tags: r.Tags, IsLocal: d.IntN(2) == 0}
			resource.Before = ofKeys[d.IntN(len(ofKeys))]
			resource.After = ofKeys[d.IntN(len(ofKeys))]
			c.SetResource(resource)
			class := c.Class()
			// Collect the checksums of the statements that apply to the resource, for each user before and after the change
			// of policies. An empty statement marks the end of each list.
			var sums []uint64
			for _, subject := range subjects {
				before, after := c.Statements(subject)
				for _, s := range slices.Concat(before, StatementSet{{}}, after, StatementSet{{}}) {
					sums = append(sums, s.sum)
				}
			}
			if earlier, isKnown := seen[class]; isKnown {
				repeated++
				if !slices.Equal(sums, earlier) {
					t.Fatalf("%+v has the class %+v of a resource to which other statements apply", resource, class)
				}
			}
			seen[class] = sums
		}
	}
	if repeated < 10_000 {
		t.Errorf("only %d resources shared a class", repeated)
	}
}

func keyPolicyFor(user string) *Policy {
	const format = `{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:*","Resource":"*",` +
		`"Principal":{"RAM":"acs:ram::1:user/%s"}}]}`
	p := must.Get(parse("p", fmt.Sprintf(format, user), true))
	p.Bind("1", map[string]string{user: "id-" + user})
	return p
}

// With a policy for each of 1,000 tenants, only two statements are candidates for a request: the one that names its
// key, and the one that names its tag.
func TestStatementsOfOtherTenantsAreNotMatched(t *testing.T) {
	const format = `{"Version":"1","Statement":[
		{"Effect":"Allow","Action":"kms:*","Resource":"acs:kms:*:*:key/N"},
		{"Effect":"Allow","Action":"kms:*","Resource":"*","Condition":{"StringEquals":{"kms:tag/tenant":"N"}}}]}`
	var c Comparer
	for i := range 1000 {
		p := must.Get(parse("p", strings.ReplaceAll(format, "N", fmt.Sprint(i)), false))
		c.AddSubject(User{}, nil, []*Policy{p})
	}
	got := c.candidates.of(&Request{Resource: "acs:kms:r:1:key/7", Tags: map[string]string{"tenant": "9"}})
	// Tenant n has two statements: number 2n matches its key, and number 2n+1 its tag. The request has the key of tenant
	// 7 and the tag of tenant 9.
	if want := []int{2 * 7, 2*9 + 1}; !slices.Equal(got, want) {
		t.Errorf("got the scopes %v, want %v", got, want)
	}
}
