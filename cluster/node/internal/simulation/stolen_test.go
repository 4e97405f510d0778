package simulation

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// thief is an attacker who has only a node's certificate and the certificate's private key.
type thief struct {
	*region
	*transport.Transport
	as string
}

func (r *region) steal(from *simNode) *thief {
	c := from.config()
	c.Transport.Region = c.Region
	c.Transport.NodeID = from.id
	c.Transport.Address = "thief:1"
	c.Transport.Listen = r.listen
	t, err := transport.Open(c.Transport)
	r.must(err)
	return &thief{r, t, from.id}
}

func (t *thief) call(n *simNode) *grpc.ClientConn {
	conn, err := t.Connect(n.id, n.address)
	t.must(err)
	return conn
}

// forge encodes a command as if it came from the node whose certificate was stolen. Its timestamp is ahead of the clock
// by the given duration.
func (t *thief) forge(c *storepb.Command, ahead time.Duration) []byte {
	id := crypto.NewKeyID()
	c.Version, c.Id, c.StampUnixMs = store.CommandVersion, id[:], time.Now().Add(ahead).UnixMilli()
	c.Origin = &storepb.Origin{Node: t.as, Principal: "made-up"}
	data, err := proto.Marshal(c)
	t.must(err)
	return data
}

// forward sends the leader a command with a timestamp a month ahead, and reports whether the command was applied.
func (t *thief) forward(to *simNode, c *storepb.Command) bool {
	conn, result := t.call(to), new(storepb.Result)
	defer conn.Close()
	request := &clusterpb.ProposeRequest{HoldMs: 8000, Commands: [][]byte{t.forge(c, 30*day)}}
	response, err := clusterpb.NewInternodeClient(conn).Propose(t.Context(), request)
	return err == nil && proto.Unmarshal(response.Proposed[0].Result, result) == nil && result.Code == storepb.Code_OK
}

// lead impersonates the leader of the next term, and asks a node to append and commit a command with a future
// timestamp.
func (t *thief) lead(net *raft.NetworkTransport, n *simNode, c *storepb.Command, ahead time.Duration) error {
	var index, term uint64
	t.view(n, func(v *store.View) { index, term = v.Index(), v.Term() })
	return net.AppendEntries(raft.ServerID(n.id), raft.ServerAddress(n.address), &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("made-up"), Addr: []byte("made-up")},
		Term:      term + 1, PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index + 1,
		Entries: []*raft.Log{{Index: index + 1, Term: term + 1, Data: t.forge(c, ahead)}},
	}, new(raft.AppendEntriesResponse))
}

func (r *region) view(n *simNode, look func(*store.View)) {
	r.Helper()
	r.must(n.open.Load().Read(r.Context(), func(v *store.View) error { look(v); return nil }))
}

// stampAhead returns how far the timestamp of the last applied command is ahead of the clock.
func (r *region) stampAhead(n *simNode) (d time.Duration) {
	r.view(n, func(v *store.View) { d = time.Until(v.LastTimestamp()) })
	return d
}

func (r *region) deleted(n *simNode) (count int) {
	r.view(n, func(v *store.View) {
		keys, err := v.DeletedKeys(crypto.KeyID{}, 9)
		r.must(err)
		count = len(keys)
	})
	return count
}

// A thief with a node's certificate can schedule a key's deletion, but cannot shorten the waiting period. The thief
// first sends the commands that destroy the key, and then poses as a leader whose clock is ahead. Both must fail.
func TestStolenCertificateDoesNotHastenADestruction(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, third := r.leaderAndFollowers()
		r.write(leader)
		key, thief := r.keys[len(r.keys)-1], r.steal(third)
		defer thief.Close()
		destroy := &storepb.Command{Body: &storepb.Command_DestroyKeys{DestroyKeys: &storepb.DestroyKeys{KeyIds: [][]byte{key[:]}}}}
		purge := &storepb.Command{Body: &storepb.Command_PurgeKeys{PurgeKeys: &storepb.PurgeKeys{KeyIds: [][]byte{key[:]}}}}

		// The thief forwards commands to the leader. The leader may apply only the one that schedules the deletion with
		// a valid waiting period of 7 days.
		for i, c := range []*storepb.Command{deletion(key, 1), deletion(key, 7), destroy, purge, {Body: node.RaiseTo(99)}} {
			if applied := thief.forward(leader, c); applied != (i == 1) {
				r.Errorf("%v: applied = %v; want only the second command to be applied", c.Body, applied)
			}
		}

		// The thief poses as a leader. Every node must reject a timestamp that is more than 15 minutes ahead.
		net := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: thief.Raft(), Timeout: time.Minute, MsgpackUseNewTimeFormat: true,
		})
		defer net.Close()
		for _, n := range r.nodes {
			for _, ahead := range []time.Duration{8 * day, 2 * day, 15*time.Minute + time.Second} {
				r.checkRejected(thief.lead(net, n, destroy, ahead), "confirms the timestamp")
			}
			if r.key(n, key) == nil || r.stampAhead(n) > 0 {
				r.Fatalf("%s has the key %v, and a time %v ahead; want the key intact and the time unchanged",
					n.id, r.key(n, key), r.stampAhead(n))
			}
		}
		// The nodes accept a timestamp that is at most 15 minutes ahead.
		for _, n := range r.nodes {
			r.must(thief.lead(net, n, destroy, 15*time.Minute))
		}
		r.advance(2 * severalElections)
		if r.key(second, key) == nil || r.stampAhead(second) <= 0 {
			r.Errorf("the key is %v, and the region's time is %v ahead; want the key intact and the time ahead",
				r.key(second, key), r.stampAhead(second))
		}
		r.propose(second, cancellation(key))
	})
}

// A key whose deletion is due can still be undeleted for three days, and is destroyed only after that. Here two keys
// are due after seven days. One is undeleted a minute before the three days end. The other must be destroyed when they
// end.
func TestDestructionTakesTwoSteps(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		r.write(n)
		r.write(n)
		undeleted := r.keys[0]
		r.propose(n, deletion(undeleted, 7))
		r.propose(n, deletion(r.keys[1], 7))
		r.keys = nil
		r.stopAllFor(day)
		r.await("the idle region's time is current", func() bool { return r.stampAhead(n) > -time.Hour })
		r.stopAllFor(6 * day)
		r.await("both are deleted", func() bool { return r.deleted(n) == 2 })
		r.stopAllFor(3*day - time.Minute)
		r.advance(2 * severalElections)
		r.propose(n, &storepb.Command{Body: &storepb.Command_UndeleteKey{UndeleteKey: &storepb.UndeleteKey{KeyId: undeleted[:]}}})
		r.stopAllFor(time.Minute)
		r.await("the other is destroyed", func() bool { return r.deleted(n) == 0 })
		r.propose(n, clustertest.Enable(undeleted))
	})
}

// One node's clock is two days off, and that node is made the leader. Ordinary writes must succeed, but must not shift
// the time that is recorded in the replicated state. That node must reject a request to schedule a key's deletion.
func TestOneWrongClockNeitherMovesTimeNorStopsWrites(t *testing.T) {
	t.Run("ahead", func(t *testing.T) { oneWrongClock(t, 2*day) })
	t.Run("behind", func(t *testing.T) { oneWrongClock(t, -2*day) })
}

func oneWrongClock(t *testing.T, wrong time.Duration) {
	simulate(t, 3, func(r *region) {
		leader, odd, _ := r.leaderAndFollowers()
		odd.configure = func(c *node.Config) { c.Now = func() time.Time { return time.Now().Add(wrong) } }
		r.restart(odd)
		r.write(leader)
		r.awaitService(odd)
		r.checkNoLostWrites(odd)
		_, err := leader.members().TransferLeader(r.Context(), odd.id, false)
		r.must(err)
		r.write(odd)
		if r.stampAhead(odd).Abs() > time.Minute {
			r.Errorf("the region's time is %v ahead", r.stampAhead(odd))
		}
		_, err = odd.open.Load().Propose(r.Context(), deletion(r.keys[0], 7))
		r.checkRejected(err, "clocks")
	})
}

// A thief has a node's certificate, and has opened an RPC connection and a Raft connection with it. Revoking the node
// must close both and block the thief's writes, even before the node has left Raft's configuration. The test also
// checks that a node cannot revoke itself, an unknown node, or a node that the quorum needs.
func TestRevokingANodeClosesItsOpenConnections(t *testing.T) {
	simulate(t, 3, func(r *region) { // This region uses manually issued certificates.
		leader, second, robbed := r.leaderAndFollowers()
		thief := r.steal(robbed)
		defer thief.Close()
		calls := thief.call(second)
		defer calls.Close()
		_, errCall := clusterpb.NewInternodeClient(calls).Confirm(r.Context(), new(clusterpb.ConfirmRequest))
		stream, errStream := thief.Raft().Dial(raft.ServerAddress(second.address), time.Second)
		r.must(errors.Join(errCall, errStream))

		// A node cannot revoke itself. Revoking an unknown id, here "spare", needs the third argument (allowUnknown).
		r.checkRejected(robbed.members().Revoke(r.Context(), robbed.id, false, false), "cannot revoke itself")
		r.checkRejected(leader.members().Revoke(r.Context(), "spare", false, false), "has no node")
		r.must(leader.members().Revoke(r.Context(), "spare", true, false))
		thiefWrites := func() bool { return thief.forward(leader, &storepb.Command{Body: node.RaiseTo(1)}) }
		if !thiefWrites() {
			r.Fatal("the thief cannot write before the revocation")
		}

		// Try a write while the revoked node is still in Raft's configuration. For that, Revoke must run in the
		// background: it may block until the node's lease expires, and by then the leader has removed the node.
		revoked := make(chan error, 1)
		go func() {
			err := leader.members().Revoke(r.Context(), robbed.id, false, false)
			if err == nil && thiefWrites() {
				err = errors.New("the thief can write after Revoke has returned")
			}
			revoked <- err
		}()
		r.await("the node is demoted", func() bool { return strings.Contains(leader.configuration(), "("+robbed.id+")") })
		if thiefWrites() {
			r.Error("the thief can write while the configuration still has the revoked node")
		}
		if len(leader.status().Peers) != 3 {
			r.Errorf("the configuration is %s; want the revoked node still in it", leader.configuration())
		}

		// The thief's open connections must be closed.
		soon, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		_ = stream.SetReadDeadline(time.Now().Add(time.Second)) // This fails if the stream is already closed.
		if _, err := io.ReadAll(stream); errors.Is(err, os.ErrDeadlineExceeded) {
			r.Error("the thief's Raft stream is still open")
		}
		if !calls.WaitForStateChange(soon, connectivity.Ready) {
			r.Errorf("the thief's RPC connection is %v; want it closed", calls.GetState())
		}
		r.must(<-revoked)
		r.awaitRemoval(robbed)
		r.await("two are left", func() bool { return len(second.status().Peers) == 2 })
		// The quorum needs both remaining nodes, so a further revocation is rejected.
		r.checkRejected(leader.members().Revoke(r.Context(), second.id, false, false), "not a quorum")
		r.write(second)
	})
}

// The leader's membership is revoked, and it exits. Join tokens from before the revocation must then be invalid. A host
// with the revoked node's private key must be rejected even with a new token, but a host with a new key can join.
func TestRevokedLeaderComesBackWithANewKeyOnly(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		robbed, n2, _ := r.grownToThree()
		earlier := r.token(n2)
		r.must(n2.members().Revoke(r.Context(), robbed.id, false, false))
		r.awaitRemoval(robbed)
		r.awaitConfiguration(n2, "n2 n3")
		again := r.newHost("n4")
		_, err := r.requestJoin(again, earlier)
		r.checkRejected(err, "unknown token")
		again.key = robbed.key
		_, err = r.requestJoin(again, r.token(n2))
		r.checkRejected(err, "revoked")
		r.write(r.grow(n2, "n5")[0])
	})
}

// A joining node receives the root key. So a thief with a node's certificate, who writes the hash of a self-made join
// token into the replicated state, must not be able to join with that token.
func TestStolenCertificateMakesNoJoinToken(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		token, thief := r.token(n), r.steal(n)
		defer thief.Close()
		s, err := n.members().View(r.Context())
		r.must(err)
		// The thief picks a secret of zeros, and replaces the stored token's hash with the hash of that secret.
		clear(token.Secret[:])
		hash := sha256.Sum256(token.Secret[:])
		s.Revision, s.Tokens[0].Hash = s.Revision+1, hash[:]
		if !thief.forward(n, &storepb.Command{Body: &storepb.Command_SetRoster{SetRoster: &storepb.SetRoster{Roster: s.Roster}}}) {
			r.Fatal("the set-up failed: the thief's token was not written")
		}
		_, err = r.requestJoin(r.newHost("n2"), token)
		r.checkRejected(err, "unknown token")
	})
}
