package actions

import (
	"cmp"
	"context"
	"crypto/sha256"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit"
	"meridian/cluster/share"
	"meridian/crypto"
)

// Limits bounds what the region holds and what one call carries.
type Limits struct {
	Keys, Aliases, KeyVersions, Plaintext int
	VersionInterval                       time.Duration
}

// Peers are the other regions, and say where data keys may be exported to.
type Peers struct {
	Regions     []string // for DescribeRegions
	ExportToAny bool     // to whatever public key a caller sends
	// Pinned are the SHA-256 hashes of public keys of other regions: of a SubjectPublicKeyInfo in DER, or of the public
	// half of a transport key.
	Pinned [][sha256.Size]byte
}

// Config is what actions work with. All of it is needed.
type Config struct {
	Backend           Backend
	RegionID, Account string
	Users             *access.Users
	Audit             *audit.Recorder // nil: there is no trail
	Limits            Limits
	Now               func() time.Time
	Logger            *slog.Logger
	GenerateKey       func(crypto.Algorithm) (*crypto.PrivateKey, error)
	Panicked          func() // counts
}

// Service runs the calls of one node.
type Service struct {
	cfg                         Config
	peers                       atomic.Pointer[Peers]
	asymmetric, writes, changes *turns
	searches                    *turns
	limiters                    sync.Map // rated to *rate.Limiter
	permissions                 map[protocol.Resource][]string
	pairs                       *pairStock
	backups                     share.Pool // that are being sent
}

// NewService starts one; Drain ends what it does by itself.
func NewService(cfg Config, peers Peers) *Service {
	s := &Service{cfg: cfg, asymmetric: asymmetricTurns(), writes: writeTurns(), changes: changeTurns(), pairs: newPairStock(cfg.GenerateKey), backups: share.Pool{Size: BackupsAtOnce}}
	s.permissions, s.searches = permissionsByForm(), searchTurns()
	s.SetPeers(peers)
	return s
}

// SetPeers changes what is known of the other regions: for requests that come from now on, and for those under way that
// have not looked yet. It keeps peers, which must not change any more.
func (s *Service) SetPeers(peers Peers) { s.peers.Store(&peers) }

// Drain makes ready for the end of a node: who waits for a key pair to be made is refused with 503 now, rather than after its
// time. All else is answered as before.
func (s *Service) Drain() { s.pairs.stop() }

// Run does what an authenticated request asks for. It leaves the finished answer in the call, or returns the error to answer with.
func (c *Call) Run(x *wire.Request) (failure *wire.Error) {
	if x.Format == wire.UnknownFormat {
		return wire.NewError(protocol.CodeInvalidParameterFormat)
	}
	c.Wanted, failure = readOptions(x.HTTP.Header)
	if failure != nil {
		return failure
	}
	if c.Action == nil {
		_, failure = Lookup(x.Claim.Version, x.Claim.Action)
		return failure
	}
	c.Params = x.Params
	if c.Action.Kind != protocol.KindCrypto {
		c.ownParams()
	}
	failure = checkParams(c.Action, c.Params)
	if failure == nil {
		c.recordParams()
	}
	failure = cmp.Or(failure, c.takeRows(x), c.checkRate())
	if failure != nil {
		return failure
	}
	c.Answer.Begin(x, c.Action.xmlRoot)
	defer c.recordContexts()
	if err := c.handle(x.HTTP.Context()); err != nil {
		return dryRunRefusal(c.Action, c.Params, c.Failure(err))
	}
	c.Answer.Finish(c.RequestID)
	return nil
}

// handle judges and does the action, and again while it is overtaken.
func (c *Call) handle(ctx context.Context) error {
	for {
		if !c.Identity.Root && !c.Action.onKeysOnly {
			if err := c.judging(ctx, c.authorizeAhead); err != nil {
				return err
			}
		}
		if err := c.Action.Handle(ctx, c); err != errOvertaken {
			return err
		}
		c.Answer.Reset()
		if c.service.cfg.Now().Sub(c.Arrived) > Patience {
			return wire.Throttled("what this write depends on keeps changing", time.Second)
		}
	}
}

// takeRows demands rows for the actions that take them, and for no other.
func (c *Call) takeRows(x *wire.Request) *wire.Error {
	switch {
	case x.Rows && !c.Action.Rows:
		return wire.Unreadable("the body of " + c.Action.Name + " must be of type " + wire.FormType)
	case !x.Rows && c.Action.Rows:
		return wire.Unreadable(c.Action.Name + " needs a body of type " + batch.ContentType + ", signed with V3")
	case x.Rows:
		c.Body = x.Body
	}
	return nil
}
