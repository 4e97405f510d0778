package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/authority"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/wait"
	"meridian/store"
	"meridian/store/storepb"
)

// Certificates says what a node renews besides its own certificate, where the region has the authority.
type Certificates struct {
	APIFile string           // the certificate of the API; empty: it has none
	CAFile  string           // where clients on this host find its authority; empty: nowhere
	Hosts   []string         // by which clients call
	Renewed func()           // is told when APIFile has changed; may be nil
	Now     func() time.Time // default: Config.Now
}

// lookEvery is the time between two looks at the certificates.
const lookEvery = time.Minute

// certificates keeps a node's certificates fresh. It asks nobody: every node that is unsealed can open the authorities.
type certificates struct {
	authorities
	node   *Node
	due    chan struct{}
	status atomic.Pointer[protocol.CertificateStatus] // nil before the first look

	mu sync.Mutex // one look at a time
}

func newCertificates(n *Node) *certificates {
	return &certificates{authorities: authorities{&n.cfg, n.Material}, node: n, due: make(chan struct{}, 1)}
}

// renewers are those of a node's certificates, its own first.
func (c *Config) renewers() (node, api *authority.Renewer) {
	node = &authority.Renewer{
		Use: authority.Nodes, CertFile: c.Transport.CertFile, CAFile: c.Transport.CAFile, DataDir: c.DataDir,
		Subject: authority.Subject{Node: c.NodeID, Region: c.Region},
	}
	return node, &authority.Renewer{
		Use: authority.API, CertFile: c.Certificates.APIFile, CAFile: c.Certificates.CAFile, DataDir: c.DataDir,
		Subject: authority.Subject{Node: c.NodeID, Hosts: c.Certificates.Hosts},
	}
}

// ready holds a node back that renews its certificates, until it has looked at them: it may have a new address.
func (c *certificates) ready() error {
	if c.status.Load() == nil && c.node.members.Key(c.node.cfg.NodeID) != nil {
		wait.Signal(c.due)
		return errors.New("cluster: the certificates are being looked at")
	}
	return nil
}

func (c *certificates) run() {
	n := c.node
	for pause := time.Duration(0); wait.Sleep(n.ctx, pause, c.due) == nil; {
		pause = n.cfg.Timing.LeaseRenewal
		if n.Sealed() || !n.leases.layer.Live() {
			continue
		}
		err := finishFounding(n)
		if err == nil {
			_, err = c.look(n.ctx, new(clusterpb.CertifyRequest))
		}
		if err == nil {
			pause = lookEvery
		} else if n.stopped() == nil {
			n.calmLog.Warn("the certificates were not looked at", "error", err)
		}
	}
}

// look renews what is due. The error is why the roster could not be read; what is wrong with the files is in the answer.
func (c *certificates) look(ctx context.Context, r *clusterpb.CertifyRequest) (*clusterpb.CertifyResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.node
	var roster *storepb.Roster
	// Under a lease: a state that is being rebuilt goes through the authorities of the past.
	err := n.ReadWith(ctx, ReadOptions{MinIndex: r.MinIndex}, func(v *store.View) (err error) {
		roster, err = v.Roster()
		return err
	})
	if err != nil {
		return nil, err
	}
	status := new(protocol.CertificateStatus)
	answer := &clusterpb.CertifyResponse{Hosts: n.cfg.Certificates.Hosts}
	node, api := n.cfg.renewers()
	answer.NodeObstacle = textOf(writable(node, api))
	answer.NodeCertificate, status.Node, err = c.lookAt(node, roster, r.Force)
	if api.CertFile != "" {
		var errAPI error
		answer.ApiObstacle = textOf(writable(api, node))
		answer.ApiCertificate, status.API, errAPI = c.lookAt(api, roster, r.Force)
		err = cmp.Or(err, errAPI)
	}
	status.Error, answer.Error = textOf(err), textOf(err)
	if err != nil {
		n.calmLog.Error("a certificate is not renewed", "error", err)
	}
	c.status.Store(status)
	return answer, nil
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func writable(r, other *authority.Renewer) error {
	if r.CertFile == other.CertFile || r.CAFile == other.CAFile {
		return errors.New("listen.api.tls and listen.cluster.tls name the same file: give each its own copy, and restart")
	}
	return r.Writable()
}

// lookAt renews one certificate if need be, and returns the one that is there then.
func (c *certificates) lookAt(r *authority.Renewer, roster *storepb.Roster, force bool) (der []byte, status protocol.CertificateEnd, err error) {
	if recordOf(roster, r.Use) != nil {
		var outcome authority.Outcome
		outcome, err = c.renew(r, roster, force)
		status.Renews = outcome != authority.Foreign
	}
	certs, unread := authority.ReadFile(r.CertFile)
	if unread == nil {
		der = certs[0].Raw
		status.End = certs[0].NotAfter
	}
	return der, status, cmp.Or(err, unread)
}

func (c *certificates) renew(r *authority.Renewer, roster *storepb.Roster, force bool) (authority.Outcome, error) {
	n := c.node
	a, trusted, err := c.open(roster, r.Use)
	if err != nil {
		return authority.Fresh, err
	}
	outcome, err := r.Renew(a, trusted, n.cfg.Certificates.Now(), force)
	if outcome != authority.Renewed {
		return outcome, err
	}
	n.log.Info("a certificate is renewed", "file", r.CertFile)
	if r.Use == authority.Nodes {
		err = errors.Join(err, n.transport.ReloadCA())
	} else if n.cfg.Certificates.Renewed != nil {
		n.cfg.Certificates.Renewed()
	}
	return outcome, err
}

func (s *internode) Certify(ctx context.Context, r *clusterpb.CertifyRequest) (*clusterpb.CertifyResponse, error) {
	if !s.node.running.Load() {
		return nil, errForming
	}
	return s.node.certificates.look(ctx, r)
}
