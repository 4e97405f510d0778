package clustertest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// Peer impersonates a node to the other members, and needs only that node's certificate. Its Address must be free to
// listen on.
type Peer transport.Config

// encode completes a command as the node would. A command keeps its id, so that it can be sent again.
func (p Peer) encode(c *storepb.Command) ([]byte, error) {
	if len(c.Id) == 0 {
		c.Id = node.NewCommandID()
	}
	c.Version = store.CommandVersion
	c.Origin = &storepb.Origin{Node: p.NodeID, Principal: node.Principal}
	return proto.Marshal(c)
}

// Forward sends a command to the leader. If the leader returns no result, the error has its reason.
func (p Peer) Forward(ctx context.Context, leader settings.Voter, c *storepb.Command) (*storepb.Result, error) {
	data, errEncode := p.encode(c)
	connect, errConnector := transport.NewConnector(transport.Config(p))
	if err := errors.Join(errEncode, errConnector); err != nil {
		return nil, err
	}
	conn, err := connect(leader.ID, leader.Address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	request := &clusterpb.ProposeRequest{Commands: [][]byte{data}, HoldMs: uint32(settleTimeout.Milliseconds())}
	response, err := clusterpb.NewInternodeClient(conn).Propose(ctx, request)
	if err != nil {
		return nil, err
	}
	proposed := response.Proposed[0]
	if proposed.Outcome != clusterpb.Proposed_OUTCOME_DECIDED {
		return nil, fmt.Errorf("%s: %s", proposed.Outcome, proposed.Reason)
	}
	result := new(storepb.Result)
	return result, proto.Unmarshal(proposed.Result, result)
}

// Lead sends a node an AppendEntries request, as if p were the leader of term. The commands follow the log position
// after, and are not committed. Without commands, the request only makes the node follow that term.
func (p Peer) Lead(to settings.Voter, term uint64, after protocol.LogPosition, commands ...*storepb.Command) error {
	request := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(p.NodeID), Addr: []byte(p.Advertise),
		},
		Term: term, PrevLogEntry: after.Index, PrevLogTerm: after.Term,
	}
	for i, c := range commands {
		c.StampUnixMs = time.Now().UnixMilli()
		data, err := p.encode(c)
		if err != nil {
			return err
		}
		request.Entries = append(request.Entries, &raft.Log{Index: after.Index + 1 + uint64(i), Term: term, Data: data})
	}
	t, err := transport.Open(transport.Config(p))
	if err != nil {
		return err
	}
	defer t.Close()
	network := raft.NewNetworkTransportWithLogger(t.Raft(), 1, settleTimeout, hclog.NewNullLogger())
	defer network.Close()
	var response raft.AppendEntriesResponse
	err = network.AppendEntries(raft.ServerID(to.ID), raft.ServerAddress(to.Address), request, &response)
	if err == nil && !response.Success {
		return fmt.Errorf("%s rejects the entries of term %d in term %d", to.ID, term, response.Term)
	}
	return err
}
