package cluster

import (
	"cmp"
	"context"
	"crypto"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/authority"
	"meridian/cluster/join"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/crypto/seal"
	"meridian/store"
	"meridian/store/durable"
	"meridian/store/storepb"
)

type hostConfig struct {
	dirConfig
	Address string // the address at which other nodes will dial this one
	Certs   *certConfig
}

// Found and Joined ready a host for the first start of a node: they write its certificates, and a data folder that knows the members.
// The configuration names none, so a node whose disk is lost refuses to start, and does not form a new region in place of its own.

// founding are the authorities of a new region. They wait beside the log, wrapped by the root key, until there is a keyring.
type founding struct{ Nodes, API keyPair }

type keyPair struct{ Chain, Key []byte }

func foundingAAD(region string) []byte { return []byte("meridian/founding/1/" + region) }

// Found makes the authorities of a new region, and readies its first node, which has these keys.
func bootstrapRegion(ctx context.Context, cfg hostConfig, nodeKey, apiKey crypto.PublicKey) error {
	var f founding
	node, api := cfg.Certs.renewers()
	forNode, errNode := f.Nodes.make(cfg.Certs, node, nodeKey)
	forAPI, errAPI := f.API.make(cfg.Certs, api, apiKey)
	plain, errPlain := json.Marshal(f)
	defer clear(plain)
	own, errOwn := authority.Decode(forNode.Certificate)
	if err := cmp.Or(errNode, errAPI, errPlain, errOwn); err != nil {
		return err
	}
	wrapped, err := cfg.Seal.Wrap(ctx, plain, foundingAAD(cfg.Region))
	if err != nil {
		return err
	}
	seat := &storepb.Seat{Id: cfg.NodeID, Address: cfg.Address, Key: authority.Fingerprint(own[0])}
	cfg.FirstMembers = []protocol.Peer{{ID: cfg.NodeID, Address: cfg.NodeID, Voter: true}}
	return ready(&cfg, forNode, forAPI, func(values raftlog.Values, book *members.Book) error {
		return errors.Join(values.Save(identityFounding, wrapped), book.ApplyRoster(nil, time.Time{}, &storepb.Roster{Seats: []*storepb.Seat{seat}}))
	})
}

// make makes an authority, and the first certificate by it.
func (p *keyPair) make(cfg *certConfig, r *authority.Renewer, key crypto.PublicKey) (join.Issued, error) {
	a, err := newAuthority(cfg, r.Use)
	if err == nil {
		p.Key, err = a.Key()
	}
	if err != nil {
		return join.Issued{}, err
	}
	p.Chain = a.Chain()
	r.Subject.Key = key
	return issueBy(a, p.Chain, r.Subject, cfg.CertNow())
}

// Joined readies the node that a member has admitted.
func provisionJoiner(cfg hostConfig, a *join.Answer) error {
	return ready(&cfg, a.Nodes, a.API, func(_ raftlog.Values, book *members.Book) error { return book.Merge(a.Book) })
}

// HasData reports whether a node has ever started on a folder.
func HasData(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, stateFile))
	_, errSnapshots := os.Lstat(filepath.Join(dir, "snapshots"))
	return err == nil || errSnapshots == nil
}

// present reports whether a file may be there. Whoever opens it learns what else is wrong.
func present(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return !errors.Is(err, fs.ErrNotExist)
}

// Unused refuses such a folder to a new node.
func Unused(dir string) error {
	if HasData(dir) {
		return fmt.Errorf("%s has the data of a node: move it away if that is not needed any more, or name another folder with --set node.data=FOLDER", dir)
	}
	return nil
}

// InUse reports whether a node runs on a folder.
func InUse(dir string) bool {
	f, err := os.Open(filepath.Join(dir, raftlog.File))
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK) // bbolt's lock
}

// NeedLog refuses an empty data folder to a node that is not to form a region.
func NeedLog(dir string) error {
	if present(dir, raftlog.File) || present(dir, successorDir) {
		return nil
	}
	return fmt.Errorf("%w: %s has none, and no bootstrap.voters are to form a region. Mount its disk; if that is lost, %s", raftlog.ErrNoLog, dir, raftlog.StaysAway)
}

// ready may be repeated until the node has started.
func ready(cfg *hostConfig, forNode, forAPI join.Issued, first func(raftlog.Values, *members.Book) error) error {
	if err := furnish(cfg, forNode, forAPI); err != nil {
		return err
	}
	return raftlog.Make(cfg.DataDir, func(stable raft.StableStore) error {
		values := raftlog.Values{StableStore: stable}
		book, err := members.OpenBook(values, cfg.FirstMembers, cfg.BootTime)
		if err != nil {
			return err
		}
		return errors.Join(firstIdentity(cfg.NodeID, cfg.Region)(stable), first(values, book))
	})
}

// furnish gives a new node its certificates, and a data folder without what a restore has left that was broken off.
func furnish(cfg *hostConfig, forNode, forAPI join.Issued) error {
	if err := cmp.Or(os.MkdirAll(cfg.DataDir, 0o700), Unused(cfg.DataDir)); err != nil {
		return err
	}
	node, api := cfg.Certs.renewers()
	return cmp.Or(discardSuccessor(cfg.DataDir), install(node, forNode), install(api, forAPI), durable.SyncDir(filepath.Dir(cfg.DataDir)))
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

// finishFounding moves the authorities into the state, on the first node of a region, which is alone until then.
func finishFounding(m *Membership, id *identity, root seal.Provider) error {
	ctx := m.cfg.Life.Ctx
	var wrapped *seal.Wrapped
	if err := id.stable.Load(identityFounding, &wrapped); err != nil || wrapped == nil {
		return err
	}
	plain, err := root.Unwrap(ctx, *wrapped, foundingAAD(m.cfg.Region))
	if err != nil {
		return err
	}
	defer plain.Wipe()
	var f founding
	if err := json.Unmarshal(plain, &f); err != nil {
		return err
	}
	if _, err := m.cfg.Propose(ctx, &storepb.Command{Body: RaiseTo(store.RosterLevel)}); err != nil {
		return err
	}
	if err := m.edit(ctx, false, func(s *Survey) error { return m.enter(s, &f) }); err != nil {
		return err
	}
	return id.stable.Save(identityFounding, nil)
}

func (m *Membership) enter(s *Survey, f *founding) error {
	if s.Nodes != nil {
		return nil
	}
	seat := s.Seat(m.cfg.NodeID)
	seat.Address, seat.Key = m.cfg.Members.AddressOf(seat.Id), m.cfg.Members.Key(seat.Id)
	var errNodes, errAPI error
	s.Nodes, errNodes = f.Nodes.seal(m.cfg.Certificates.authorities)
	s.Api, errAPI = f.API.seal(m.cfg.Certificates.authorities)
	return errors.Join(errNodes, errAPI)
}

func (p *keyPair) seal(sealed authorities) (*storepb.Authority, error) {
	a, err := authority.Parse(p.Chain, p.Key, nil)
	if err != nil {
		return nil, err
	}
	return sealed.seal(a)
}
