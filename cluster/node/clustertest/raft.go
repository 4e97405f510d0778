package clustertest

import (
	"bytes"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/node/settings"
)

// AppendUncommitted appends entries to the log of a stopped node, as if it had been a partitioned leader. It ignores
// their Term and Index: they continue the log in its last term.
func AppendUncommitted(dir string, entries ...raft.Log) error {
	log, err := raftlog.Open(dir, nil, raftlog.Options{
		Logger: hclog.NewNullLogger(),
		Watch:  disk.NewWatchdog(time.Minute, nil),
		Fail:   func(error) {}, // the errors are also returned
	})
	if err != nil {
		return err
	}
	end, err := log.End()
	if err == nil {
		batch := make([]*raft.Log, len(entries))
		for i, entry := range entries {
			entry.Term = end.Term
			entry.Index = end.Index + 1 + uint64(i)
			batch[i] = &entry
		}
		err = log.StoreLogs(batch)
	}
	return errors.Join(err, log.Close())
}

// Configuration returns a Raft configuration entry with the given voters.
func Configuration(voters ...settings.Voter) raft.Log {
	var c raft.Configuration
	for _, v := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(v.ID), Address: raft.ServerAddress(v.Address)})
	}
	return raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}
}

// SendSnapshot sends the newest snapshot in dir to a node, imitating a delayed message from the leader of term. In
// leader, Advertise must be the leader's address and Address a free one to listen on. A delay stretches the transfer to
// that time by sending padding first. The padded snapshot cannot be installed.
func SendSnapshot(leader transport.Config, term uint64, dir string, to settings.Voter, delay time.Duration) error {
	snapshots, err := raftlog.OpenSnapshots(dir, disk.Limits{}, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	newest, _, err := snapshots.Newest()
	if err != nil || newest == nil {
		return errors.Join(errors.New("no snapshot to send"), err)
	}
	meta, data, err := snapshots.Open(newest.ID)
	if err != nil {
		return err
	}
	defer data.Close()
	t, err := transport.Open(leader)
	if err != nil {
		return err
	}
	defer t.Close()
	network := raft.NewNetworkTransportWithLogger(t.Raft(), 1, settleTimeout+delay, hclog.NewNullLogger())
	defer network.Close()
	size := meta.Size
	stream := io.Reader(data)
	padding := make([]byte, 1<<19) // more than Raft buffers, so that the stream is never silent
	for range delay / time.Second {
		size += int64(len(padding))
		stream = io.MultiReader(bytes.NewReader(padding), pause(time.Second), stream)
	}
	var resp raft.InstallSnapshotResponse
	err = network.InstallSnapshot(raft.ServerID(to.ID), raft.ServerAddress(to.Address), &raft.InstallSnapshotRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.NodeID), Addr: []byte(leader.Advertise),
		},
		SnapshotVersion: meta.Version, Term: term, LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: size,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
	}, &resp, stream)
	if err == nil && !resp.Success {
		err = errors.New("the snapshot was refused")
	}
	return err
}

// A pause is an empty reader that takes its time.
type pause time.Duration

func (p pause) Read([]byte) (int, error) {
	time.Sleep(time.Duration(p))
	return 0, io.EOF
}
