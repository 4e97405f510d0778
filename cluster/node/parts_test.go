package node

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node/internal/lease"
	"meridian/cluster/node/settings"
	"meridian/store"
	"meridian/store/storepb"
)

func TestCommandsThatAreNotUnderstoodAreNotProposed(t *testing.T) {
	valid := func() *storepb.Command {
		return &storepb.Command{
			Version: store.CommandVersion, Id: make([]byte, store.CommandIDBytes), Origin: &storepb.Origin{Node: "a"},
			Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{Tags: []*storepb.Tag{{Key: "k"}, {Key: "l"}}}},
		}
	}
	if err := validateCommand(valid()); err != nil {
		t.Fatalf("a valid command was rejected: %v", err)
	}
	unknown := []byte{0xf8, 0x3f, 0x01} // field 1023, varint 1
	for name, spoil := range map[string]func(*storepb.Command){
		"newer version":             func(c *storepb.Command) { c.Version++ },
		"no id":                     func(c *storepb.Command) { c.Id = nil },
		"no body":                   func(c *storepb.Command) { c.Body = nil },
		"unknown field":             func(c *storepb.Command) { c.ProtoReflect().SetUnknown(unknown) },
		"unknown field in the body": func(c *storepb.Command) { c.GetCreateKey().ProtoReflect().SetUnknown(unknown) },
		"unknown field in a list":   func(c *storepb.Command) { c.GetCreateKey().Tags[1].ProtoReflect().SetUnknown(unknown) },
		"unknown field of origin":   func(c *storepb.Command) { c.Origin.ProtoReflect().SetUnknown(unknown) },
	} {
		c := valid()
		spoil(c)
		if validateCommand(c) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestConfigReportsEveryMistake(t *testing.T) {
	c := Config{
		NodeID: "-a",
		Region: "no/region",
		Voters: []settings.Voter{{ID: "b", Address: "x"}, {ID: "b", Address: "host:1"}},
		Timing: settings.Timing{Heartbeat: time.Second, LeaderLease: 2 * time.Second},
	}
	err := c.Validate()
	if err == nil {
		t.Fatal("Validate accepted an invalid configuration")
	}
	for _, want := range []string{
		`node id "-a"`, `region "no/region"`, "account is missing", "data directory is missing",
		`address "x"`, `voter "b" is listed twice`, "not among the voters", "no address", "no CA file", "longer than the heartbeat",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not mention %q:\n%v", want, err)
		}
	}
}

func TestDefaultTiming(t *testing.T) {
	var c Config
	c.setDefaults()
	for name, test := range map[string]struct{ got, want time.Duration }{
		"Heartbeat":   {c.Timing.Heartbeat, 500 * time.Millisecond},
		"LeaderLease": {c.Timing.LeaderLease, 500 * time.Millisecond},
		"Commit":      {c.Timing.Commit, 200 * time.Millisecond},
		"Hold":        {c.Timing.Hold, 8 * time.Second},
	} {
		if test.got != test.want {
			t.Errorf("%s defaults to %v, want %v", name, test.got, test.want)
		}
	}
}

func TestCommandIDsAscend(t *testing.T) {
	last := NewCommandID()
	for range 1000 {
		next := NewCommandID()
		if len(next) != store.CommandIDBytes || bytes.Compare(last, next) >= 0 {
			t.Fatalf("the id %x follows %x; want a greater id of %d bytes", next, last, store.CommandIDBytes)
		}
		last = next
	}
}

func TestErrorSaysHowLongTheNodeHasHadNoLease(t *testing.T) {
	const now = lease.Instant(time.Hour)
	// The map's keys are the times at which the lease expired. The duration in the message is rounded, and is at least
	// 1 ms.
	for until, want := range map[lease.Instant]string{
		lease.Never:                 "this node has no lease from a leader",
		now:                         "this node has had no lease from a leader for 1ms",
		now - 1500*time.Microsecond: "this node has had no lease from a leader for 2ms",
		now - 3*time.Second:         "this node has had no lease from a leader for 3s",
	} {
		if got := noLeaseReason(until, now); got != want {
			t.Errorf("until %v: %q, want %q", until, got, want)
		}
	}
}
