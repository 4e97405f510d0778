package clockguard

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/node/internal/boottime"
	"meridian/cluster/node/internal/lease"
	"meridian/store/storepb"
)

func TestTimestampsNeverDecrease(t *testing.T) {
	now := time.UnixMilli(5_000)
	s := NewClock(func() time.Time { return now }, boottime.Now)
	for _, step := range []struct{ clock, want int64 }{{5_000, 5_000}, {7_000, 7_000}, {6_000, 7_000}, {7_001, 7_001}} {
		now = time.UnixMilli(step.clock)
		if got := s.unlimited(); got != step.want {
			t.Errorf("clock %d: stamp %d, want %d", step.clock, got, step.want)
		}
	}
	s.Raise(time.UnixMilli(9_000)) // a timestamp from an earlier leader
	if got := s.unlimited(); got != 9_000 {
		t.Errorf("the timestamp is %d; want the earlier leader's 9000", got)
	}
}

// If the wall clock jumps far ahead, timestamps must not follow it. They keep advancing with the monotonic time since
// boot. They follow the wall clock again once the Raft voters have confirmed its new time.
func TestTimestampsDoNotJumpWithTheWallClock(t *testing.T) {
	const minute = time.Minute
	now, boot := time.UnixMilli(0), lease.Instant(0)
	s := NewClock(func() time.Time { return now }, func() lease.Instant { return boot })
	for _, step := range []struct {
		boot, wall, want time.Duration // the boot clock, the wall clock, and the expected timestamp
		agreed           bool          // whether the voters have just confirmed the wall clock
	}{
		{0, 0, 0, false},
		{minute, minute, minute, false},
		{2 * minute, 6 * minute, 6 * minute, false},  // a small correction, as by NTP
		{3 * minute, 90 * minute, 7 * minute, false}, // a large jump, which the timestamp must not follow
		{4 * minute, 91 * minute, 8 * minute, false},
		{5 * minute, 9 * minute, 9 * minute, false},       // the wall clock jumps back, and agrees with the timestamp again
		{99 * minute, 103 * minute, 103 * minute, false},  // both clocks advance equally: an idle or sleeping machine
		{100 * minute, 900 * minute, 104 * minute, false}, // another jump
		{101 * minute, 901 * minute, 901 * minute, true},  // the voters confirm that jump
		{102 * minute, 800 * minute, 901 * minute, false}, // timestamps never go back
	} {
		now, boot = time.UnixMilli(0).Add(step.wall), step.boot
		if step.agreed {
			s.anchor(now)
		}
		if got, want := s.unlimited(), step.want.Milliseconds(); got != want {
			t.Errorf("%v after the start, with the wall clock at %v, the timestamp is %v; want %v",
				step.boot, step.wall, time.Duration(got)*time.Millisecond, step.want)
		}
	}
}

// unlimited returns the next timestamp, without the upper limit that the voters' clocks would impose.
func (s *Clock) unlimited() int64 {
	timestamp, _ := s.Next(func(wanted int64) (int64, error) { return wanted, nil })
	return timestamp
}

// The leader's timestamp replaces any timestamp that the proposing node has put into a command. The leader must write
// it to a copy of the command, because a retry may be sending the original bytes.
func TestWithTimestampOverridesTheTimestampInACopy(t *testing.T) {
	command, err := proto.Marshal(&storepb.Command{Id: []byte("id"), StampUnixMs: 7, Version: 1})
	if err != nil {
		t.Fatal(err)
	}
	before := slices.Clone(command)
	const timestamp = 1_790_000_000_123
	var got storepb.Command
	if err := proto.Unmarshal(WithTimestamp(command, timestamp), &got); err != nil {
		t.Fatal(err)
	}
	if want := (&storepb.Command{Id: []byte("id"), StampUnixMs: timestamp, Version: 1}); !proto.Equal(&got, want) {
		t.Errorf("got %v, want %v", &got, want)
	}
	if !slices.Equal(command, before) {
		t.Error("WithTimestamp changed its input")
	}
}
