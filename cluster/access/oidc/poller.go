package oidc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/base/fairshare"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// PollInterval is the time between two polls of an issuer's keys.
const PollInterval = time.Minute

// errConflict means that root or another poll has changed an issuer during a poll.
var errConflict = errors.New("the issuer was changed during the poll")

// Region gives access to the region's state through one node. *node.Node implements it.
type Region interface {
	Keyring
	ReadWith(ctx context.Context, o node.ReadOptions, f func(*store.View) error) error
	Propose(ctx context.Context, c *storepb.Command) (*storepb.Result, error)
	LeaderTerm() context.Context
}

// Poller keeps the keys of the issuers that have a URL up to date. It writes only changes, and keeps the last keys
// after a failure. The leader polls all issuers. Any node polls one after a token with an unknown key, and continues
// while it has a problem to report.
type Poller struct {
	// AskPartner, unless nil, requests a poll of an issuer that the region's partner polls. It reports whether this
	// region then has the current keys. It must be set before Run.
	AskPartner func(ctx context.Context, issuerID string) (bool, error)

	region Region
	now    func() time.Time
	logger *slog.Logger
	early  *earlyPolls

	mu       sync.Mutex
	problems map[string]pollProblem // by issuer id
}

// pollProblem is the problem of the last poll of an issuer.
type pollProblem struct {
	protocol.IssuerProblem
	setMs    int64  // of the key set that was polled
	revision uint64 // of the issuer if the poll has failed, and otherwise 0
}

// appliesTo reports whether the problem is still current. Root ends any problem by setting the keys or their URL, and a
// change by another node also ends a failure.
func (p pollProblem) appliesTo(issuer *storepb.Issuer) bool {
	return p.Error != "" && p.setMs == issuer.KeySet.SetMs && (p.revision == 0 || p.revision == issuer.Revision)
}

// NewPoller returns a Poller that does nothing until Run or Poll is called.
func NewPoller(region Region, now func() time.Time, logger *slog.Logger) *Poller {
	p := &Poller{region: region, now: now, logger: logger, problems: map[string]pollProblem{}}
	p.early = newEarlyPolls(p.pollEarly)
	return p
}

// Refresh waits for the next permitted poll of the issuers, on behalf of a client address. It reports whether the
// region then has the current keys of all of them. It needs Run.
func (p *Poller) Refresh(ctx context.Context, owner fairshare.Owner, issuers []*storepb.Issuer) bool {
	var ids []string
	for _, issuer := range issuers {
		ids = append(ids, issuer.Id)
	}
	return p.early.await(ctx, owner, ids)
}

// Drain makes Refresh fail at once from now on, so that no caller delays the node's shutdown.
func (p *Poller) Drain() { p.early.drain() }

// RefreshForPartner is like Refresh for a request of the region's partner. It fails unless this region polls the
// issuer, so that the regions never ask each other.
func (p *Poller) RefreshForPartner(ctx context.Context, id string) bool {
	return p.findPolled(ctx, id) != nil && p.early.await(ctx, "partner", []string{id})
}

// findPolled returns the issuer with an id if this region polls it. It returns nil otherwise, or if the node cannot
// read the state, which it reports elsewhere.
func (p *Poller) findPolled(ctx context.Context, id string) *storepb.Issuer {
	issuers, pair, err := p.read(ctx, node.ReadOptions{})
	i := slices.IndexFunc(issuers, func(issuer *storepb.Issuer) bool { return issuer.Id == id })
	if err != nil || i < 0 || !workload.IsPolledIn(issuers[i], pair) {
		return nil
	}
	return issuers[i]
}

// pollEarly polls an issuer, or has the partner do so, and reports whether the region then has the current keys.
func (p *Poller) pollEarly(ctx context.Context, id string) bool {
	if p.AskPartner == nil || p.findPolled(ctx, id) != nil {
		return p.pollIssuer(ctx, id)
	}
	ctx, cancel := context.WithTimeout(ctx, maxPollWait)
	defer cancel()
	isCurrent, err := p.AskPartner(ctx, id)
	if err != nil {
		p.logger.Warn("the partner has not polled an issuer",
			"event", "issuer.partner_poll_failed", "issuer_id", id, "error", err.Error())
	}
	return isCurrent
}

// Run polls until ctx is done.
func (p *Poller) Run(ctx context.Context) {
	var early sync.WaitGroup
	defer early.Wait()
	early.Go(func() { p.early.run(ctx) })
	ticker := time.NewTicker(PollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			p.Poll(ctx, p.region.LeaderTerm() != nil)
		}
	}
}

// Poll polls all issuers, or only those that had a problem. It does nothing while the node cannot read the state.
func (p *Poller) Poll(ctx context.Context, all bool) {
	issuers, pair, err := p.read(ctx, node.ReadOptions{AtOnce: true})
	if err != nil { // the node reports that elsewhere
		return
	}
	isPolled := map[string]bool{}
	for _, issuer := range issuers {
		isPolled[issuer.Id] = workload.IsPolledIn(issuer, pair)
	}
	var polls sync.WaitGroup
	defer polls.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.problems, func(id string, _ pollProblem) bool { return !isPolled[id] })
	for _, issuer := range issuers {
		_, hasProblem := p.problems[issuer.Id]
		if isPolled[issuer.Id] && (all || hasProblem) {
			polls.Go(func() { p.pollIssuer(ctx, issuer.Id) })
		}
	}
}

// pollIssuer polls an issuer, and reports whether that has succeeded. If another poll stores its keys first, it polls
// once more, because those keys may be the older ones.
func (p *Poller) pollIssuer(ctx context.Context, id string) bool {
	for range 2 {
		issuer := p.findPolled(ctx, id)
		if issuer == nil {
			return false
		}
		set, err := p.update(ctx, issuer)
		if ctx.Err() == nil && !errors.Is(err, errConflict) {
			p.noteResult(issuer, set, err)
			return err == nil
		}
	}
	return false
}

// noteResult keeps the problem of a poll, if it had one, and logs it unless it repeats the last one.
func (p *Poller) noteResult(issuer *storepb.Issuer, set *KeySet, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	problem := pollProblem{setMs: issuer.KeySet.SetMs}
	switch {
	case err != nil:
		problem.Error = err.Error()
		problem.revision = issuer.Revision
	case len(set.Keys) == 0:
		problem.Error = set.CheckCount().Error()
	case len(set.Skipped) > 0:
		problem.Error = strings.Join(set.Skipped, "; ")
		problem.OnlySkipsKeys = true
	default:
		delete(p.problems, issuer.Id)
		return
	}
	last := p.problems[issuer.Id]
	problem.Since = p.now()
	if last.appliesTo(issuer) && last.OnlySkipsKeys == problem.OnlySkipsKeys {
		problem.Since = last.Since
	}
	p.problems[issuer.Id] = problem
	switch {
	case last.appliesTo(issuer) && last.Error == problem.Error:
	case problem.OnlySkipsKeys:
		p.logger.Warn("some keys of an issuer are skipped",
			"event", "issuer.keys_skipped", "issuer", issuer.Name, "error", problem.Error)
	default:
		p.logger.Warn("cannot update the keys of an issuer",
			"event", "issuer.poll_failed", "issuer", issuer.Name, "error", problem.Error)
	}
}

func (p *Poller) read(
	ctx context.Context, o node.ReadOptions,
) (issuers []*storepb.Issuer, pair *storepb.Pair, _ error) {
	err := p.region.ReadWith(ctx, o, func(v *store.View) error {
		var errIssuers, errPair error
		issuers, errIssuers = v.Issuers()
		pair, errPair = v.Pair()
		return cmp.Or(errIssuers, errPair)
	})
	for i := 0; i < len(issuers) && err == nil; i++ {
		issuers[i], err = Authentic(p.region, issuers[i])
	}
	if err != nil {
		return nil, nil, err
	}
	return issuers, pair, nil
}

// update fetches an issuer's keys, and stores them if they have changed, even if none is left.
func (p *Poller) update(ctx context.Context, old *storepb.Issuer) (*KeySet, error) {
	set, err := Fetch(ctx, old)
	if err != nil {
		return nil, err
	}
	set.limit(old.KeySet.Keys)
	issuer := proto.CloneOf(old)
	issuer.KeySet.Keys = set.Keys
	if err := SetMACs(p.region, issuer); err != nil || proto.Equal(old, issuer) {
		return set, err
	}
	issuer.KeySet.FetchedMs = max(p.now().UnixMilli(), old.KeySet.FetchedMs+1)
	body := &storepb.Command_SetIssuer{SetIssuer: &storepb.SetIssuer{Issuer: issuer}}
	result, err := p.region.Propose(ctx, &storepb.Command{Body: body})
	switch {
	case err != nil:
		return nil, fmt.Errorf("storing the new keys: %w", err)
	case result.Code == storepb.Code_OVERTAKEN:
		return nil, errConflict
	case result.Code != storepb.Code_OK:
		return nil, fmt.Errorf("storing the new keys: %s %s", result.Code, result.What)
	}
	p.logger.Info("the keys of an issuer have changed", "event", "issuer.keys_changed", "issuer", issuer.Name)
	return set, nil
}

// Problems returns the issuers whose keys this node cannot update or partly skips, and those that have none. It needs
// no leader, and returns nothing while the node has no state or is sealed.
func (p *Poller) Problems() []protocol.IssuerProblem {
	issuers, _, _ := p.read(context.Background(), node.ReadOptions{Stale: true})
	p.mu.Lock()
	defer p.mu.Unlock()
	var problems []protocol.IssuerProblem
	for _, issuer := range issuers {
		var problem protocol.IssuerProblem
		switch last := p.problems[issuer.Id]; {
		case last.appliesTo(issuer):
			problem = last.IssuerProblem
		case issuer.KeySet.Suspended && issuer.KeySet.Url != "":
			problem.Error = "its URL is not polled, because it was replaced after the backup that was restored"
		case len(issuer.KeySet.Keys) == 0:
			problem.Error = "it has no key: it publishes no usable one, a restore or a rejoin found different ones, or " +
				"its record was forged"
		default:
			continue
		}
		problem.ID = issuer.Id
		problem.Name = issuer.Name
		problems = append(problems, problem)
	}
	return problems
}
