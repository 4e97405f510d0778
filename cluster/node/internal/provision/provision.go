// Package provision prepares a host for the first start of a node, while no node runs. It writes the certificates and a
// data directory that already knows the region's members.
//
// The node's configuration then names no voters. So a node that loses its disk refuses to start, instead of forming a
// new region in place of its own.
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

	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/certs"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store/durable"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// Host holds the settings of the node that is to run on this host.
type Host struct {
	datadir.Config
	Address     string // the address at which other nodes will dial this one
	Certs       *certs.Config
	RecoveryKey seal.Provider // becomes a holder of the keyring; may be nil
}

// Bootstrap creates the CAs of a new region and prepares its first node, whose certificates are issued for nodeKey and
// apiKey. cfg needs a Seal, or a RecoveryKey and a NodeKey. founding is nil for a region that serves immediately and
// has no first key. Bootstrap fails if a node has ever started on the data directory.
func Bootstrap(ctx context.Context, cfg Host, nodeKey, apiKey crypto.PublicKey, founding *join.Founding) error {
	var cas certs.BootstrapCAs
	root := cfg.Seal
	if cfg.RecoveryKey != nil {
		if err := seal.CheckNewHolder(cfg.RecoveryKey); err != nil {
			return err
		}
		recovery, err := seal.HolderOf(cfg.RecoveryKey)
		if err := cmp.Or(err, ensureNodeKey(ctx, &cfg)); err != nil {
			return err
		}
		root = cfg.NodeKey
		cas.Recovery = &recovery
	}
	node, api := cfg.Certs.Renewers()
	nodeCert, errNode := cas.Nodes.Generate(cfg.Certs, node, nodeKey)
	apiCert, errAPI := cas.API.Generate(cfg.Certs, api, apiKey)
	plain, errPlain := json.Marshal(cas)
	defer clear(plain)
	chain, errChain := authority.Decode(nodeCert.Certificate)
	if err := cmp.Or(errNode, errAPI, errPlain, errChain); err != nil {
		return err
	}
	wrapped, err := root.Wrap(ctx, plain, certs.BootstrapAAD(cfg.Region))
	if err != nil {
		return err
	}
	spec := &storepb.Seat{Id: cfg.NodeID, Address: cfg.Address, Key: authority.Fingerprint(chain[0])}
	cfg.FirstMembers = []protocol.Peer{{ID: cfg.NodeID, Address: cfg.NodeID, Voter: true}}
	return prepareNode(&cfg, nodeCert, apiCert, func(values raftlog.Values, memberStore *admission.PeerList) error {
		return errors.Join(
			values.Save(datadir.KeyBootstrapCAs, wrapped),
			values.Save(datadir.KeyFounding, founding),
			memberStore.ApplyDesiredMembership(nil, time.Time{}, &storepb.Roster{Seats: []*storepb.Seat{spec}}),
		)
	})
}

// ensureNodeKey loads the first node's key, and generates it unless an earlier attempt has.
func ensureNodeKey(ctx context.Context, cfg *Host) error {
	if cfg.NodeKey == nil {
		return errors.New("a region with a recovery key needs a node key")
	}
	if err := cfg.NodeKey.Load(ctx); err != nil {
		return err
	}
	if current, _ := cfg.NodeKey.Loaded(); current.ID != "" {
		return nil
	}
	key, err := seal.GenerateKey()
	if err != nil {
		return err
	}
	defer key.Close()
	return cfg.NodeKey.Install(ctx, key)
}

// Join prepares a node that a member has admitted with the given response. It fails if a node has ever started on the
// data directory.
func Join(cfg Host, response *join.Response) error {
	return prepareNode(&cfg, response.Nodes, response.API, func(values raftlog.Values, memberStore *admission.PeerList) error {
		var founding *join.Founding
		if response.Forming {
			founding = new(join.Founding) // only its presence matters on a node that joins
		}
		return errors.Join(values.Save(datadir.KeyFounding, founding), memberStore.Merge(response.Book))
	})
}

// prepareNode installs the certificates and creates the Raft log with the node's identity. initialize adds further
// initial values. It may be repeated until the node has started.
func prepareNode(cfg *Host, nodeCert, apiCert join.Issued, initialize func(raftlog.Values, *admission.PeerList) error) error {
	if err := PrepareHost(cfg, nodeCert, apiCert); err != nil {
		return err
	}
	return raftlog.Create(cfg.DataDir, func(stable raft.StableStore) error {
		values := raftlog.Values{StableStore: stable}
		memberStore, err := admission.OpenPeerList(values, cfg.FirstMembers, cfg.BootTime)
		if err != nil {
			return err
		}
		return errors.Join(datadir.InitIdentity(cfg.NodeID, cfg.Region)(stable), initialize(values, memberStore))
	})
}

// PrepareHost creates the data directory, removes the remains of an interrupted restore, and installs the certificates.
// It fails if a node has ever started on the directory.
func PrepareHost(cfg *Host, nodeCert, apiCert join.Issued) error {
	if err := cmp.Or(os.MkdirAll(cfg.DataDir, 0o700), datadir.CheckUnused(cfg.DataDir)); err != nil {
		return err
	}
	node, api := cfg.Certs.Renewers()
	return cmp.Or(
		datadir.DiscardStaged(cfg.DataDir),
		installCert(node, nodeCert),
		installCert(api, apiCert),
		durable.SyncDir(filepath.Dir(cfg.DataDir)),
	)
}

// installCert writes a certificate and the CA certificates to trust, where given, and records which CA was current.
func installCert(r *authority.Renewer, issued join.Issued) (err error) {
	for path, text := range map[string][]byte{r.CertFile: issued.Certificate, r.CAFile: issued.Trusted} {
		if path != "" && text != nil {
			err = errors.Join(err, durable.WriteFile(path, text, 0o644))
		}
	}
	if err != nil || issued.Authority == nil {
		return err
	}
	return r.RecordIssuer(issued.Authority)
}
