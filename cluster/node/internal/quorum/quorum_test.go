package quorum

import (
	"context"
	"errors"
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func numberedVoters(count int) func() []raft.Server {
	return func() (voters []raft.Server) {
		for i := range count {
			voters = append(voters, raft.Server{ID: raft.ServerID(strconv.Itoa(i))})
		}
		return voters
	}
}

// confirmerOf returns the Confirmer of a leader that has this many other voters, named "0", "1" and so on.
func confirmerOf(others int) *Confirmer {
	return newConfirmer(numberedVoters(others), func(raft.ServerID) {})
}

// Two nodes confirm the leader: the voter "0", and a demoted node, which must not count. That makes two votes with the
// leader's own. They are a quorum in a cluster of up to three voters, but not in one of four or five.
func TestQuorumCountsOnlyCurrentVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := confirmerOf(0)
		c.record("0", math.MaxUint64, clockReading{})
		c.record("demoted", math.MaxUint64, clockReading{})
		for others, want := range []bool{true, true, true, false, false} {
			c.voters = numberedVoters(others)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := c.Confirm(ctx, t.Context()); (err == nil) != want {
				t.Errorf("with %d other voters, Confirm returned %v; want success: %v", others, err, want)
			}
			cancel()
		}
	})
}

// A response confirms leadership only if its request was sent after the call of Confirm began. Each such call here
// starts a new round of requests, and c.record delivers a voter's response to a given round. With five voters, the
// leader needs two responses for a quorum.
func TestQuorumIgnoresResponsesToEarlierRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := confirmerOf(4)
		ask := func() chan error {
			done := make(chan error, 1)
			go func() { done <- c.Confirm(t.Context(), t.Context()) }()
			synctest.Wait()
			return done
		}
		pending := func(done chan error) bool {
			synctest.Wait()
			return len(done) == 0
		}
		first := ask()
		c.record("0", 1, clockReading{})
		if !pending(first) {
			t.Fatal("Confirm returned with only two of five voters")
		}
		second := ask()
		c.record("1", 1, clockReading{}) // a response to round 1, which counts only for the first Confirm
		if err := <-first; err != nil {
			t.Fatal(err)
		}
		c.record("2", 1, clockReading{})
		c.record("3", 1, clockReading{})
		if !pending(second) {
			t.Fatal("the second Confirm counted responses to the first round")
		}
		c.record("3", 2, clockReading{})
		if !pending(second) {
			t.Fatal("Confirm returned with only two of five voters")
		}
		c.record("1", 2, clockReading{})
		if err := <-second; err != nil {
			t.Fatal(err)
		}
	})
}

func TestQuorumEndsWithTheTerm(t *testing.T) {
	c := confirmerOf(2)
	term, end := context.WithCancel(t.Context())
	end()
	if err := c.Confirm(t.Context(), term); !errors.Is(err, errTermClosed) {
		t.Errorf("error %v, want the end of the term", err)
	}
}

// Before the leader destroys or rotates keys that are due, a majority of the voters' clocks must be near its own.
func TestConfirmClocksNeedsAMajorityOfNearClocks(t *testing.T) {
	near, far := clockReading{true, time.Second}, clockReading{true, -6 * time.Minute}
	unreachable := clockReading{}
	for name, test := range map[string]struct {
		clocks []clockReading
		want   error
	}{
		"alone":                           {nil, nil},
		"three, both near":                {[]clockReading{near, near}, nil},
		"three, one far":                  {[]clockReading{far, near}, nil},
		"three, one near and unreachable": {[]clockReading{near, unreachable}, nil},
		"three, one far, one unreachable": {[]clockReading{unreachable, far}, context.DeadlineExceeded},
		"three, both far":                 {[]clockReading{far, far}, errClocksDiffer},
		"five, two near":                  {[]clockReading{far, far, near, near}, nil},
		"five, one near":                  {[]clockReading{near, far, far, unreachable}, context.DeadlineExceeded},
		"five, all but one far":           {[]clockReading{near, far, far, far}, errClocksDiffer},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := confirmerOf(len(test.clocks))
				for i := range test.clocks { // Readings from an earlier round must not count.
					c.record(c.voters()[i].ID, 0, near)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				done := make(chan error, 1)
				go func() { done <- c.ConfirmClocks(ctx, t.Context(), 5*time.Minute) }()
				synctest.Wait()
				for i, clock := range test.clocks {
					if clock.known {
						c.record(c.voters()[i].ID, 1, clock)
					}
				}
				if err := <-done; !errors.Is(err, test.want) {
					t.Errorf("error %v, want %v", err, test.want)
				}
			})
		})
	}
}
