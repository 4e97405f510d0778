package membership

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"meridian/cluster/membership/roster"
)

// A new member is unhealthy at one check. The time for which it must keep up before it votes then starts over.
func TestMemberIsSteadyOnlyAfterUninterruptedHealth(t *testing.T) {
	var now time.Duration
	r := NewReconciler(new(Membership), LeaderConfig{BootTime: func() time.Duration { return now }})
	for _, check := range []struct {
		at         time.Duration
		unfit      string
		wantSteady bool
	}{
		{at: 0},
		{at: time.Second, unfit: "is lagging"},
		{at: 2 * time.Second},
		{at: 2*time.Second + minHealthyTime - 1},
		{at: 2*time.Second + minHealthyTime, wantSteady: true},
	} {
		now = check.at
		members := []roster.Node{{ID: "a", Unfit: check.unfit}}
		r.markSteady(members)
		if got := members[0].Steady; got != check.wantSteady {
			t.Errorf("at %v, the member is steady: %t; want %t", now, got, check.wantSteady)
		}
	}
}

// A change of the membership needs an audit record before it runs, and one with its outcome afterwards.
func TestStepRunsBetweenItsAuditRecords(t *testing.T) {
	errStep, errAudit := errors.New("leadership lost"), errors.New("disk full")
	for _, c := range []struct {
		errAudit, wantErr error
		want              []string
	}{
		{nil, errStep, []string{"begin RemoveMember a", "step", "end with leadership lost"}},
		{errAudit, errAudit, []string{"begin RemoveMember a"}},
	} {
		var got []string
		r := NewReconciler(new(Membership), LeaderConfig{RecordStep: func(step, member string) (func(error), error) {
			got = append(got, "begin "+step+" "+member)
			return func(err error) { got = append(got, fmt.Sprint("end with ", err)) }, c.errAudit
		}})
		err := r.withAudit(roster.Remove, "a", func() error {
			got = append(got, "step")
			return errStep
		})
		if !errors.Is(err, c.wantErr) {
			t.Errorf("got the error %v; want %v", err, c.wantErr)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("got the calls %q; want %q", got, c.want)
		}
	}
}
