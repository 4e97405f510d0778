package api

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/audit"
	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
)

// replication is a node's part in keeping multi-region keys in step. While the node leads, it runs the Syncer, the
// PairSyncer and the PairInspector of package replicate.
type replication struct {
	service   *replicate.Service
	transport *linkTransport
	syncer    atomic.Pointer[replicate.Syncer] // nil unless this node leads
	startup   *replicate.StartupWait           // nil without Config.AsksPartnerFirst
	stop      context.CancelFunc
	running   sync.WaitGroup
}

// localRegion adapts the node to replicate.Region.
type localRegion struct{ actions.Backend }

func (r localRegion) Read(ctx context.Context, f func(*store.View) error) error {
	return r.ReadWith(ctx, node.ReadOptions{}, f)
}

func newReplication(s *Server) *replication {
	cfg := &s.cfg
	r := &replication{transport: newLinkTransport(cfg.RegionID, cfg.Now), stop: func() {}}
	service := replicate.Config{
		RegionID:        cfg.RegionID,
		Account:         cfg.Account,
		Region:          localRegion{cfg.Backend},
		Transport:       r.transport,
		MaxKeys:         cfg.Limits.Keys,
		MaxVersions:     cfg.Limits.KeyVersions,
		MaxAliases:      cfg.Limits.Aliases,
		MaxUsers:        cfg.Limits.Users,
		MaxPolicies:     cfg.Limits.Policies,
		ExportToPartner: func() bool { return !s.service.Peers().ExportOff },
		ExportKeys:      func() bool { return s.service.Peers().ExportKeys },
		RecordTransfer: func(peer string, versions []replicate.VersionRef) error {
			uses := make([]audit.KeyUse, len(versions))
			for i, v := range versions {
				uses[i] = audit.KeyUse{Key: v.Key, Version: v.Version}
			}
			return cfg.Audit.RecordTransfer(peer, uses)
		},
		PollIssuer: func(ctx context.Context, id string) bool { return s.issuers.poller.RefreshForPartner(ctx, id) },
		QueryNodes: s.queryProfiles,
		EvictKey:   s.evictKey,
		Now:        cfg.Now,
	}
	if cfg.AdjustReplication != nil {
		cfg.AdjustReplication(&service)
	}
	r.service = replicate.New(service)
	if cfg.AsksPartnerFirst {
		r.startup = r.service.NewStartupWait(cfg.Logger)
	}
	cfg.Backend.SetPurgeConfirmer(r.service.ConfirmPurges)
	return r
}

// evictKey implements replicate.Config.EvictKey. The timeout is short, because the partner's other revocations wait
// meanwhile: two round trips to the farthest site. The partner repeats a rejected change, which reaches a node that has
// missed the query.
func (s *Server) evictKey(ctx context.Context, id crypto.KeyID) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	for _, response := range s.cfg.Backend.QueryPeers(ctx, node.EvictKeyTopic, id.AppendTo(nil)) {
		if response.Err != nil {
			s.cfg.Logger.Warn("a node may still use a corrupt key that the partner has revoked",
				"key", id.String(), "peer", response.Node, "error", response.Err)
		}
	}
}

// findLink returns the identity of a linked region, or nil if the region has no usable link.
func (r *replication) findLink(ctx context.Context, region string) (*access.Identity, error) {
	if !crypto.ValidRegion(region) {
		return nil, nil
	}
	secret, _, err := r.service.Secret(ctx, region)
	switch {
	case errors.As(err, new(*replicate.RejectedError)):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return access.LinkIdentity(region, secret), nil
}

// start runs the wait for the partner, and a Syncer during each term that this node leads, until close.
func (r *replication) start(s *Server) {
	cfg := &s.cfg
	var ctx context.Context
	ctx, r.stop = context.WithCancel(context.Background())
	if r.startup != nil {
		r.running.Go(func() { s.runStartupWait(ctx) })
	}
	r.running.Go(func() {
		for {
			term, err := cfg.Backend.AwaitLeaderTerm(ctx)
			if err != nil {
				return
			}
			r.lead(ctx, term, cfg)
		}
	})
}

// lead runs new syncers until ctx or term is done. They run side by side, so that a third region that hangs does not delay
// the checks of the partner.
func (r *replication) lead(ctx, term context.Context, cfg *Config) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(term, cancel)()
	syncer := r.service.NewSyncer()
	r.syncer.Store(syncer)
	defer r.syncer.Store(nil)
	var steps sync.WaitGroup
	defer steps.Wait()
	steps.Go(func() { repeat(ctx, cfg, r.service.NewPairSyncer().Step) })
	steps.Go(func() { repeat(ctx, cfg, r.service.NewPairInspector().Step) })
	repeat(ctx, cfg, func(ctx context.Context) (time.Duration, error) {
		more, err := syncer.Step(ctx)
		if more {
			return 0, err
		}
		return replicate.PollInterval, err
	})
}

// repeat calls step, and pauses as it says, until ctx is done. It logs an error only if it differs from the previous one.
func repeat(ctx context.Context, cfg *Config, step func(context.Context) (pause time.Duration, _ error)) {
	for lastError := ""; ctx.Err() == nil; {
		pause, err := step(ctx)
		// A leader that cannot read its own state reports that elsewhere.
		isNew := err != nil && ctx.Err() == nil && err.Error() != lastError && !errors.Is(err, node.ErrUnavailable)
		if isNew {
			lastError = err.Error()
			cfg.Logger.Warn("failed to synchronize multi-region keys",
				"event", "replication_failed", "error", lastError)
		}
		if pause > 0 {
			_ = wait.Sleep(ctx, pause, nil) // the loop condition checks ctx
		}
	}
}

func (r *replication) close() {
	r.stop()
	r.running.Wait()
	r.transport.close()
}
