package actions

import (
	"cmp"
	"context"
	"crypto/sha256"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store/storepb"
)

// Limits bounds the region's contents and the size of a plaintext. The fields are described at api.Limits.
type Limits struct {
	Keys, Aliases, KeyVersions, Users, Policies, Plaintext int
	VersionInterval                                        time.Duration
}

// Peers lists the other regions in the node's configuration, and says where data keys may be exported to.
type Peers struct {
	Regions     []string // for DescribeRegions
	ExportToAny bool     // allows exports to any public key that a caller sends
	ExportKeys  bool     // allows this node to send key material to the replicas of a key
	ExportOff   bool     // forbids that even for the region's partner
	// Pinned holds the SHA-256 hashes of other regions' public keys, each of a DER SubjectPublicKeyInfo or of a public
	// transport key.
	Pinned [][sha256.Size]byte
}

// Config holds the dependencies of a Service. All fields but Audit are required.
type Config struct {
	Actions           *Table
	Backend           Backend
	RegionID, Account string
	HostNames         []string // see api.Config; may be empty
	Users             *access.Users
	Replicas          *replicate.Service
	Audit             *audit.Recorder // nil if the node keeps no audit log
	Limits            Limits
	Now               func() time.Time
	Logger            *slog.Logger
	GenerateKey       func(crypto.Algorithm) (*crypto.PrivateKey, error)
	Panicked          func()                // called for each recovered panic
	UnknownIssuerKey  func(*storepb.Issuer) // called for each token that is rejected because the issuer lacks its key
	// RefreshIssuers waits for a poll of the issuers, and reports whether their keys are then current.
	RefreshIssuers func(context.Context, fairshare.Owner, []*storepb.Issuer) bool
}

// Service runs the calls of one node.
type Service struct {
	cfg                         Config
	peers                       atomic.Pointer[Peers]
	asymmetric, writes, changes *workQueue
	searches, exchanges         *workQueue
	limiters                    sync.Map // limiterKey to *rate.Limiter
	permissions                 map[protocol.Resource][]string
	pairs                       *keyPairPool
	backups                     fairshare.Pool // one slot for each backup that is being sent
	itemCalls                   sync.Pool      // of *Call, for the items of batches
	slowBatches                 fairshare.Pool // one slot for each running batch that has private key operations
	intactNode                  intactNodeCache
}

// NewService creates a Service and starts the goroutine that generates key pairs in advance. Drain stops it.
func NewService(cfg Config, peers Peers) *Service {
	s := &Service{
		cfg:        cfg,
		asymmetric: newAsymmetricQueue(),
		writes:     newWriteQueue(),
		changes:    newChangeQueue(),
		pairs:      newKeyPairPool(cfg.GenerateKey),
		backups:    fairshare.Pool{Size: MaxConcurrentBackups},
	}
	s.slowBatches.Size = math.MaxInt32 // their memory limits the total
	s.slowBatches.MaxPerOwner = SlowBatchesPerSlot * s.asymmetric.Slots
	s.searches = newSearchQueue()
	s.exchanges = newExchangeQueue()
	s.permissions = permissionsByForm()
	s.SetPeers(peers)
	return s
}

// SetPeers replaces the configured peers. The change also affects requests in flight that have not read them yet. The
// caller must not modify peers afterwards.
func (s *Service) SetPeers(peers Peers) { s.peers.Store(&peers) }

// Peers returns the currently configured peers, which the caller must not modify.
func (s *Service) Peers() *Peers { return s.peers.Load() }

// Drain prepares for shutdown, and stops generating key pairs in advance. From then on, requests that would wait for a
// key pair fail with 503 immediately instead of timing out. All other requests are served as before.
func (s *Service) Drain() { s.pairs.stop() }

// Run validates, authorizes and handles an authenticated request. It leaves the finished response in c.Response, or
// returns the error to respond with. The caller must have set c.Caller and c.Action; Run reports a nil action as
// unknown.
func (c *Call) Run(x *wire.Request) (failure *wire.Error) {
	if x.Format == wire.UnknownFormat {
		return wire.NewError(protocol.CodeInvalidParameterFormat).WithCause("Format", "it must be JSON or XML")
	}
	if !x.Anonymous { // a stranger must not make a node wait, or call the leader
		c.ReadOptions, failure = parseReadOptions(x.HTTP.Header)
	}
	if failure != nil {
		return failure
	}
	if c.Action == nil {
		_, failure = c.service.cfg.Actions.Lookup(x.Claim.Version, x.Claim.Action)
		return failure
	}
	c.Params = x.Params
	if c.Action.Kind != protocol.KindCrypto {
		c.copyParams()
	}
	failure = CheckParams(c.Action, c.Params, c.Conventions.CheckedParams...)
	if failure == nil {
		c.recordParams()
	}
	failure = cmp.Or(failure, c.takeRows(x), c.checkRate())
	if failure != nil {
		return failure
	}
	c.Response.Begin(x, c.Action.xmlRoot)
	defer c.recordContexts()
	if err := c.handle(x.HTTP.Context()); err != nil {
		return AsDryRunError(c.Action, c.Params, c.Failure(err))
	}
	if len(c.forPartner) > 0 {
		c.deliver(x.HTTP.Context())
	}
	c.Response.Finish(c.RequestID)
	return nil
}

// handle checks the permissions that are not on a key and calls the handler. It repeats both after ErrConflict, until
// MaxWait has passed since the request arrived.
func (c *Call) handle(ctx context.Context) error {
	if c.PredatesHandover && !c.onlyDisables() {
		return errPredatesHandover(c.NewHome)
	}
	if err := c.checkSignedRegion(ctx); err != nil {
		return err
	}
	for {
		if c.Identity.IsUser() && !c.Action.hasOnlyKeyPermissions {
			if err := c.WithAuthView(ctx, c.authorizeNonKey); err != nil {
				return err
			}
		}
		if err := c.Action.Handle(ctx, c); err != ErrConflict {
			return err
		}
		c.Response.Reset()
		if c.service.cfg.Now().Sub(c.Arrived) > MaxWait {
			return wire.Throttled("the state that this write depends on keeps changing", time.Second)
		}
	}
}

// takeRows requires a body of rows if the action takes one, and rejects it otherwise.
func (c *Call) takeRows(x *wire.Request) *wire.Error {
	switch {
	case x.Rows && !c.Action.TakesRows:
		return wire.Malformed("the body of " + c.Action.Name + " must be of type " + wire.FormType)
	case !x.Rows && c.Action.TakesRows:
		return wire.Malformed(c.Action.Name + " needs a body of type " + rows.ContentType + ", signed with V3")
	case x.Rows:
		c.Body = x.Body
	}
	return nil
}
