package node_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// Writes to both followers' Raft logs hang, so a write cannot commit. The leader's status must show the growing delay.
// Once the delay exceeds MaxCommitDelay, the status field Commits must be false. The status returns to normal some time
// after the write has finished.
func TestLeaderReportsWritesThatDoNotCommit(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		index := r.Leader()
		leader := r.Node(index)
		waitFor(t, func() bool { return leader.Pending() == 0 && leader.Waiting() == 0 })
		expect := func(when string, commits bool, delay time.Duration) {
			t.Helper()
			got := leader.Status().Leading
			if got == nil {
				t.Fatalf("%s: the node no longer leads", when)
			}
			if got.Commits != commits || got.CommitDelay.Round(100*time.Millisecond) != delay {
				t.Errorf("%s: got Commits %t and delay %v, want %t and %v",
					when, got.Commits, got.CommitDelay, commits, delay)
			}
		}
		releaseFirst := r.Node((index + 1) % 3).HangAppend()
		defer releaseFirst()
		releaseSecond := r.Node((index + 2) % 3).HangAppend()
		defer releaseSecond()
		expect("idle", true, 0)

		written := make(chan error, 1)
		go func() {
			_, err := clustertest.CreateKey(t.Context(), leader, regionName)
			written <- err
		}()
		time.Sleep(protocol.MaxCommitDelay - 100*time.Millisecond)
		expect("below the limit", true, protocol.MaxCommitDelay-100*time.Millisecond)
		time.Sleep(200 * time.Millisecond)
		expect("above the limit", false, protocol.MaxCommitDelay+100*time.Millisecond)
		if disk := r.Node((index + 1) % 3).Status().Disk; !disk.IsSlow() || leader.Status().Disk.IsSlow() {
			t.Errorf("got write times of %v on a follower and %v on the leader, want only the first to be slow",
				disk.WriteTime, leader.Status().Disk.WriteTime)
		}

		releaseFirst()
		releaseSecond()
		if err := <-written; err != nil {
			t.Fatal(err)
		}
		expect("right after the slow write", false, protocol.MaxCommitDelay+100*time.Millisecond)
		time.Sleep(2 * protocol.MaxCommitDelay)
		expect("idle again", true, 0)
	})
}

// A follower loses its read lease twice: first because writes to its Raft log hang, and later because it is cut off.
// Its status and its readiness error must name the right cause each time.
func TestFollowerNamesWhyItHasNoLease(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		leader := r.Node(r.Leader())
		index := r.Follower()
		follower := r.Node(index)
		expect := func(text string, reasons ...string) {
			t.Helper()
			time.Sleep(5 * time.Second) // the lease expires during these 5 s of simulated time
			if got := follower.Status().Refuses; !slices.Equal(got, reasons) {
				t.Errorf("got the reasons %q, want %q", got, reasons)
			}
			err := follower.Ready(t.Context())
			if !errors.Is(err, node.ErrUnavailable) || !strings.Contains(err.Error(), text) {
				t.Errorf("Ready returned %v, want ErrUnavailable with %q", err, text)
			}
		}
		release := follower.HangAppend()
		defer release()
		if _, err := clustertest.CreateKey(t.Context(), leader, regionName); err != nil {
			t.Fatal(err)
		}
		expect("it is behind the leader, and its disk is slow", protocol.NotReadyBehind, protocol.NotReadyNoLease)

		r.Cut(index)
		expect("no leader could be reached", protocol.NotReadyNoLease)
	})
}
