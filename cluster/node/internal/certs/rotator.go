package certs

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

const (
	// checkInterval is the time between two checks of the certificates, and so the longest that the status lags behind
	// a file that the operator has replaced.
	checkInterval = 10 * time.Second
	// endedBridgeNotice is how long the status keeps a bridge that has expired, to explain why clients fail.
	endedBridgeNotice = 7 * 24 * time.Hour
)

// Rotator renews a node's cluster and API certificates before they expire, and when the region's CA changes.
type Rotator struct {
	CAs
	env    Env
	due    chan struct{}                              // wakes Run
	status atomic.Pointer[protocol.CertificateStatus] // nil before the first check

	mu sync.Mutex // serializes checks
}

// Config says where a node's certificates are stored and which names they carry.
type Config struct {
	NodeID       string
	Region       string
	DataDir      string
	NodeCertFile string
	NodeCAFile   string
	APICertFile  string           // empty if the API has no certificate
	APICAFile    string           // where clients on this host find the API's CA; may be empty
	Hosts        []string         // the names by which clients reach the API
	Now          func() time.Time // the node's wall clock
	CertNow      func() time.Time // the clock for the validity of certificates
}

// Env holds the parts of a running node that a Rotator uses.
type Env struct {
	RetryInterval time.Duration // wait after a check that failed or could not run
	CanCheck      func() bool   // true while the node is unsealed and has a lease
	BeforeCheck   func() error  // runs before each periodic check
	AfterCheck    func() error  // runs after each periodic check that has succeeded
	// ReadDesired reads the desired membership under a lease, from a state that has reached minIndex.
	ReadDesired   func(ctx context.Context, minIndex uint64) (*storepb.Roster, error)
	ReloadCA      func() error // makes the cluster transport read its CA file again
	OnAPIRenewed  func()       // called after the API certificate has changed; may be nil
	Life          *lifecycle.State
	Members       *admission.PeerList
	Logger        *slog.Logger
	LimitedLogger *slog.Logger // for messages that may repeat
}

// NewRotator returns a Rotator. Call Run to start it.
func NewRotator(cfg *Config, ring keys.Ring, env Env) *Rotator {
	return &Rotator{CAs: NewCAs(cfg, ring), env: env, due: make(chan struct{}, 1)}
}

// Wake makes Run check the certificates now.
func (c *Rotator) Wake() { wait.Signal(c.due) }

// Status returns the result of the last check, or nil before the first.
func (c *Rotator) Status() *protocol.CertificateStatus { return c.status.Load() }

// Renewers returns the renewers of the node's cluster certificate and of its API certificate.
func (c *Config) Renewers() (node, api *authority.Renewer) {
	node = &authority.Renewer{
		Use: authority.Nodes, CertFile: c.NodeCertFile, CAFile: c.NodeCAFile, DataDir: c.DataDir,
		Subject: authority.Subject{Node: c.NodeID, Region: c.Region},
	}
	return node, &authority.Renewer{
		Use: authority.API, CertFile: c.APICertFile, CAFile: c.APICAFile, DataDir: c.DataDir,
		Subject: authority.Subject{Node: c.NodeID, Hosts: c.Hosts},
	}
}

// Ready returns an error, and wakes Run, until the first check has run, because the node may have a new address that
// its certificates do not name yet. A node whose key is not pinned does not renew its certificates, and is always
// ready.
func (c *Rotator) Ready() error {
	if c.status.Load() == nil && c.env.Members.Key(c.cfg.NodeID) != nil {
		wait.Signal(c.due)
		return errors.New("cluster: the certificates are being checked")
	}
	return nil
}

// Run checks the certificates every checkInterval, and after Wake, until the node closes. It postpones the check while
// Env.CanCheck is false.
func (c *Rotator) Run() {
	for pause := time.Duration(0); wait.Sleep(c.env.Life.Ctx, pause, c.due) == nil; {
		pause = c.env.RetryInterval
		if !c.env.CanCheck() {
			continue
		}
		err := c.env.BeforeCheck()
		if err == nil {
			_, err = c.Check(c.env.Life.Ctx, new(clusterpb.CertifyRequest))
		}
		if err == nil {
			err = c.env.AfterCheck()
		}
		if err == nil {
			pause = checkInterval
		} else if c.env.Life.Err() == nil {
			c.env.LimitedLogger.Warn("failed to check the certificates", "error", err)
		}
	}
}

// Check renews the certificates that are due, or all of them if the request forces it. It never renews one whose CA the
// region does not hold. It returns an error only if the CAs cannot be read from the state. Other problems are reported
// in the response and in Status.
func (c *Rotator) Check(ctx context.Context, r *clusterpb.CertifyRequest) (*clusterpb.CertifyResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The read needs a lease: a state that is being rebuilt passes through past CAs.
	desired, err := c.env.ReadDesired(ctx, r.MinIndex)
	if err != nil {
		return nil, err
	}
	status := new(protocol.CertificateStatus)
	response := &clusterpb.CertifyResponse{Hosts: c.cfg.Hosts}
	node, api := c.cfg.Renewers()
	response.NodeObstacle = nodeerr.Message(checkWritable(node, api))
	response.NodeCertificate, status.Node, err = c.checkOne(node, desired, r.Force)
	if api.CertFile != "" {
		var errAPI error
		response.ApiObstacle = nodeerr.Message(checkWritable(api, node))
		response.ApiCertificate, status.API, errAPI = c.checkOne(api, desired, r.Force)
		err = cmp.Or(err, errAPI)
	}
	status.Error = nodeerr.Message(err)
	response.Error = status.Error
	if err != nil {
		c.env.LimitedLogger.Error("failed to renew a certificate", "error", err)
	}
	c.status.Store(status)
	return response, nil
}

// checkWritable returns an error if r cannot replace its files, or shares a file with the other certificate.
func checkWritable(r, other *authority.Renewer) error {
	if r.CertFile == other.CertFile || r.CAFile == other.CAFile {
		return errors.New(
			"listen.api.tls and listen.cluster.tls name the same file: give each its own copy, and restart",
		)
	}
	return r.CheckWritable()
}

// checkOne renews one certificate if the region has its CA and it is due. It returns the certificate that is in the
// file afterwards.
func (c *Rotator) checkOne(
	r *authority.Renewer, desired *storepb.Roster, force bool,
) (der []byte, status protocol.CertificateExpiry, err error) {
	if caRecord(desired, r.Use) != nil {
		status, err = c.checkWithCA(r, desired, force)
	}
	certs, errRead := authority.ReadFile(r.CertFile)
	if errRead != nil {
		return nil, status, cmp.Or(err, errRead)
	}
	status.End = certs[0].NotAfter
	if !status.Renews {
		status.CAEnd = authority.Earlier(status.CAEnd, c.externalCAEnd(certs, r.CAFile))
	}
	return certs[0].Raw, status, err
}

// externalCAEnd returns when the first CA above a certificate of the operator's expires. caFile may be empty.
func (c *Rotator) externalCAEnd(chain []*x509.Certificate, caFile string) time.Time {
	if caFile == "" {
		return authority.IssuersEnd(chain, nil)
	}
	trusted, err := authority.ReadFile(caFile)
	if err != nil {
		c.env.LimitedLogger.Warn("failed to check when a CA expires", "error", err)
	}
	return authority.IssuersEnd(chain, trusted)
}

// checkWithCA is the part of checkOne that needs the region's CA. Its result lacks the certificate's own expiry.
func (c *Rotator) checkWithCA(
	r *authority.Renewer, desired *storepb.Roster, force bool,
) (protocol.CertificateExpiry, error) {
	a, trusted, err := c.Unwrap(desired, r.Use)
	if err != nil {
		return protocol.CertificateExpiry{Renews: true}, err
	}
	outcome, err := c.renew(r, a, trusted, force)
	status := protocol.CertificateExpiry{Renews: outcome != authority.Foreign, CAEnd: a.NotAfter()}
	if r.Use == authority.API {
		status.BridgeEnd = a.BridgeEnd(c.cfg.Now().Add(-endedBridgeNotice))
	}
	return status, err
}

// renew renews one certificate if it is due or force is set, and then notifies the listener that uses it.
func (c *Rotator) renew(r *authority.Renewer, a *authority.CA, trusted []byte, force bool) (authority.Outcome, error) {
	outcome, err := r.Renew(a, trusted, c.cfg.CertNow(), force)
	if outcome != authority.Renewed {
		return outcome, err
	}
	c.env.Logger.Info("certificate renewed", "file", r.CertFile)
	if r.Use == authority.Nodes {
		err = errors.Join(err, c.env.ReloadCA())
	} else if c.env.OnAPIRenewed != nil {
		c.env.OnAPIRenewed()
	}
	return outcome, err
}
