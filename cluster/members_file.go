package cluster

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"sync"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/members"
	"meridian/cluster/transport"
	"meridian/store/bounded"
	"meridian/store/durable"
)

// membersFile is a copy of the node's address book for the command line. Reading the original in raft.db would take a
// lock that keeps the node from starting.
const membersFile = "members.json"

func (o *opening) keepMembersFile() {
	var written []byte
	for {
		text := o.Members.Tell()
		if !bytes.Equal(text, written) {
			if err := durable.WriteFile(filepath.Join(o.cfg.DataDir, membersFile), text, 0o600); err != nil {
				o.cfg.Logger.Warn("the list of members for meridian status is not written", "error", err)
			}
			written = text
		}
		select {
		case <-o.Members.Changed():
		case <-o.env.Life.Ctx.Done():
			return
		}
	}
}

// AskOthers asks the other members for their status in the name of a node that is down. That node is in the result,
// with an error.
func AskOthers(ctx context.Context, cfg Config) ([]protocol.MemberStatus, error) {
	cfg.setDefaults()
	book, err := readMembersFile(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	return cfg.dialer().askMembers(ctx, book, book.All())
}

// askMembers asks all members but the node of cfg, which does not run.
func (c *dialer) askMembers(ctx context.Context, book *members.Book, all []protocol.Peer) ([]protocol.MemberStatus, error) {
	connect, err := transport.Caller(c.transportBy(book))
	if err != nil {
		return nil, err
	}
	ask := func(id string) (*protocol.NodeStatus, error) {
		if id == c.NodeID {
			return nil, errors.New("it is this host's node")
		}
		conn, err := connect(id, "")
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return askStatus(ctx, clusterpb.NewInternodeClient(conn))
	}
	answers := make([]protocol.MemberStatus, len(all))
	var wg sync.WaitGroup
	for i, m := range all {
		wg.Go(func() {
			status, err := ask(m.ID)
			answers[i] = protocol.MemberStatus{ID: m.ID, Address: m.Address, Voter: m.Voter, Status: status, Error: nodeerr.Message(err)}
		})
	}
	wg.Wait()
	return answers, nil
}

func readMembersFile(dir string) (*members.Book, error) {
	text, err := bounded.ReadFile(filepath.Join(dir, membersFile), bounded.Settings)
	if err != nil {
		return nil, err
	}
	return members.ReadBook(text)
}
