package regionstatus

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/protocol"
)

func memberWithCalledKeys(keys ...protocol.CalledKey) *member {
	return &member{MemberStatus: protocol.MemberStatus{Status: &protocol.NodeStatus{CalledKeys: keys}}}
}

// calledKey returns the key kN, which is purged on day N of February, and was last called at the given hour.
func calledKey(n, hour int) protocol.CalledKey {
	return protocol.CalledKey{
		KeyID:    fmt.Sprint("k", n),
		Region:   "r",
		Calls:    1,
		LastCall: time.Date(2027, 1, 9, hour, 0, 0, 0, time.UTC),
		PurgeAt:  time.Date(2027, 2, n, 0, 0, 0, 0, time.UTC),
	}
}

// The calls of all nodes add up. A node that is down, or whose release reports no such keys, adds nothing.
func TestStatusNamesTheThreeCalledKeysThatAreLostFirst(t *testing.T) {
	status := Status{State: StateOK}
	status.addCalledKeys([]*member{
		memberWithCalledKeys(calledKey(5, 8), calledKey(1, 8), calledKey(3, 8)),
		{},
		memberWithCalledKeys(),
		memberWithCalledKeys(calledKey(4, 8), calledKey(2, 8), calledKey(1, 9)),
	})
	var got []string
	for _, p := range status.Problems {
		text, _, _ := strings.Cut(p.Text, ". Find the caller")
		got = append(got, text)
	}
	const (
		called = " is pending deletion but still called: "
		lost   = ". The key and its data can be lost from "
	)
	want := []string{
		"key k1" + called + "2 calls were rejected, the last at 2027-01-09T09:00:00Z" + lost + "2027-02-01",
		"key k2" + called + "1 call was rejected, the last at 2027-01-09T08:00:00Z" + lost + "2027-02-02",
		"key k3" + called + "1 call was rejected, the last at 2027-01-09T08:00:00Z" + lost + "2027-02-03",
		"2 more keys are pending deletion or deleted but still called, and can be lost from 2027-02-04 or later. " +
			"To list all: meridian status --output json",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the problems differ (-want +got):\n%s", diff)
	}
	if status.State != StateOK {
		t.Errorf("the state is %s, want %s", status.State, StateOK)
	}
}

func TestStatusSaysWhenANodeMayHaveDroppedCalledKeys(t *testing.T) {
	var keys []protocol.CalledKey
	for n := range protocol.MaxCalledKeys {
		keys = append(keys, calledKey(n+1, 8))
	}
	var status Status
	status.addCalledKeys([]*member{memberWithCalledKeys(keys...)})
	want := fmt.Sprintf("at least %d more keys", protocol.MaxCalledKeys-maxNamedCalledKeys)
	if got := status.Problems[maxNamedCalledKeys].Text; !strings.HasPrefix(got, want) {
		t.Errorf("the last problem is %q, want it to start with %q", got, want)
	}
}
