package provision

import (
	"cmp"
	"context"
	"crypto"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/authority"
	"meridian/cluster/internal/certs"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/join"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/store/durable"
	"meridian/store/storepb"
)

type HostConfig struct {
	datadir.DirConfig
	Address string // the address at which other nodes will dial this one
	Certs   *certs.CertConfig
}

// Found makes the authorities of a new region, and readies its first node, which has these keys.
func BootstrapRegion(ctx context.Context, cfg HostConfig, nodeKey, apiKey crypto.PublicKey) error {
	var f certs.Founding
	node, api := cfg.Certs.Renewers()
	forNode, errNode := f.Nodes.Make(cfg.Certs, node, nodeKey)
	forAPI, errAPI := f.API.Make(cfg.Certs, api, apiKey)
	plain, errPlain := json.Marshal(f)
	defer clear(plain)
	own, errOwn := authority.Decode(forNode.Certificate)
	if err := cmp.Or(errNode, errAPI, errPlain, errOwn); err != nil {
		return err
	}
	wrapped, err := cfg.Seal.Wrap(ctx, plain, certs.FoundingAAD(cfg.Region))
	if err != nil {
		return err
	}
	seat := &storepb.Seat{Id: cfg.NodeID, Address: cfg.Address, Key: authority.Fingerprint(own[0])}
	cfg.FirstMembers = []protocol.Peer{{ID: cfg.NodeID, Address: cfg.NodeID, Voter: true}}
	return ready(&cfg, forNode, forAPI, func(values raftlog.Values, book *members.Book) error {
		return errors.Join(values.Save(datadir.IdentityFounding, wrapped), book.ApplyRoster(nil, time.Time{}, &storepb.Roster{Seats: []*storepb.Seat{seat}}))
	})
}

// Joined readies the node that a member has admitted.
func ProvisionJoiner(cfg HostConfig, a *join.Answer) error {
	return ready(&cfg, a.Nodes, a.API, func(_ raftlog.Values, book *members.Book) error { return book.Merge(a.Book) })
}

// ready may be repeated until the node has started.
func ready(cfg *HostConfig, forNode, forAPI join.Issued, first func(raftlog.Values, *members.Book) error) error {
	if err := Furnish(cfg, forNode, forAPI); err != nil {
		return err
	}
	return raftlog.Make(cfg.DataDir, func(stable raft.StableStore) error {
		values := raftlog.Values{StableStore: stable}
		book, err := members.OpenBook(values, cfg.FirstMembers, cfg.BootTime)
		if err != nil {
			return err
		}
		return errors.Join(datadir.FirstIdentity(cfg.NodeID, cfg.Region)(stable), first(values, book))
	})
}

// Furnish gives a new node its certificates, and a data folder without what a restore has left that was broken off.
func Furnish(cfg *HostConfig, forNode, forAPI join.Issued) error {
	if err := cmp.Or(os.MkdirAll(cfg.DataDir, 0o700), datadir.Unused(cfg.DataDir)); err != nil {
		return err
	}
	node, api := cfg.Certs.Renewers()
	return cmp.Or(datadir.DiscardSuccessor(cfg.DataDir), install(node, forNode), install(api, forAPI), durable.SyncDir(filepath.Dir(cfg.DataDir)))
}

func install(r *authority.Renewer, issued join.Issued) (err error) {
	for path, text := range map[string][]byte{r.CertFile: issued.Certificate, r.CAFile: issued.Trusted} {
		if path != "" && text != nil {
			err = errors.Join(err, durable.WriteFile(path, text, 0o644))
		}
	}
	if err != nil || issued.Authority == nil {
		return err
	}
	return r.Note(issued.Authority)
}
