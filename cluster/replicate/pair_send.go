package replicate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"meridian/cluster/oidc"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// This file sends a region's outbox to its partner. The package documentation explains the protocol.

// pairLimits returns the bounds of one request to the partner.
func (s *Service) pairLimits() store.PairLimits {
	changes := cmp.Or(s.cfg.MaxPairChanges, pair.MaxChanges)
	return store.PairLimits{Changes: changes, Keys: MaxKeysPerRequest, Bytes: MaxShareBytes}
}

// partnerMemory is what a node has learned from its last request to the partner.
type partnerMemory struct {
	generation int64
	report     *storepb.PairReport // the last one; nil if there has been none
	reportedAt time.Time
	pending    *storepb.PairPending // from the last report that had it
	pendingAt  time.Time
	examples   []*storepb.PairProblem // from the last report whose list began with the first problem
	hasGap     bool                   // the partner lacks changes that it had acknowledged
	err        error                  // why the last request failed
	hungAt     time.Time              // when a request last ran out of time, unless one has succeeded since
	comparison comparison             // of the last profiles
	voidDenies []*storepb.PairItem
	homes      homeCount

	handoverAdvancedAt time.Time // when a report last showed progress of a handover
}

// partnerLink holds a node's memory of the partner, and lets its writes share requests.
type partnerLink struct {
	mu      sync.Mutex
	memory  partnerMemory
	waiting *sharedDelivery // the writes that the next delivery will cover
	sending chan struct{}   // holds a value while a delivery runs
}

// recall returns what the node knows about the partner in the pair's current generation.
func (l *partnerLink) recall(p *storepb.Pair) partnerMemory {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.memory.generation != p.GetGeneration() {
		return partnerMemory{}
	}
	return l.memory
}

// update lets f change the node's memory of the partner in the generation of p.
func (l *partnerLink) update(p *storepb.Pair, f func(*partnerMemory)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.memory.generation != p.GetGeneration() {
		l.memory = partnerMemory{generation: p.GetGeneration()}
	}
	f(&l.memory)
}

// remember records the outcome of a request, which was built from p.
func (m *partnerMemory) remember(p *storepb.Pair, x *pairExchange, err error, now time.Time) {
	m.err = err
	if errors.Is(err, context.DeadlineExceeded) {
		m.hungAt = now
	}
	if x.report == nil {
		return
	}
	if x.report.Handover.GetAdvancedMs() != m.report.GetHandover().GetAdvancedMs() {
		m.handoverAdvancedAt = now
	}
	m.report = x.report
	m.reportedAt = now
	m.hungAt = time.Time{}
	m.hasGap = x.report.Generation == p.Generation && !pair.Reaches(x.report.Received, p.Acknowledged)
	if x.report.Pending != nil {
		m.pending = x.report.Pending
		m.pendingAt = now
	}
	if x.request.ProblemsFrom == nil {
		m.examples = x.report.Problems
	}
}

// cursor returns the position up to which the partner is known to have the outbox.
func (m partnerMemory) cursor(p *storepb.Pair) *storepb.PairCursor {
	if m.report.GetGeneration() != p.Generation {
		return p.Acknowledged
	}
	return pair.Later(p.Acknowledged, m.report.Received)
}

// mode returns the mode in which the partner would accept changes. Without a report, it assumes an active partner.
func (m partnerMemory) mode(p *storepb.Pair) pair.Mode {
	switch {
	case p.GetConvertFrom() != nil:
		return pair.ModeNone
	case m.report == nil:
		return pair.ModeOf(p.GetState(), storepb.Pair_ACTIVE)
	case m.report.Generation != p.Generation || m.report.Converting || m.hasGap:
		return pair.ModeNone
	}
	return pair.ModeOf(p.State, m.report.State)
}

// pairCall says what a request to the partner should do beyond exchanging states.
type pairCall struct {
	changes      bool // send the next part of the outbox, if the partner would accept it
	confirm      bool
	ask, again   []*storepb.PairItem
	problemsFrom *storepb.PairItem
}

// pairExchange is a request to the partner with its report.
type pairExchange struct {
	request     *storepb.PairRequest
	report      *storepb.PairReport
	sentSecrets bool
}

// hasAdvanced reports whether the partner has the changes of the request.
func (x *pairExchange) hasAdvanced() bool {
	return len(x.request.AsOf) > 0 && x.report.Generation == x.request.Generation &&
		pair.Reaches(x.report.Received, x.request.Through)
}

// callPartner sends one request, and sends it again with the secrets that the partner asks for. It acts on the partner's
// notice that it has taken over or has ended the pair.
func (s *Service) callPartner(ctx context.Context, call pairCall) (*pairExchange, error) {
	var p *storepb.Pair
	request := new(storepb.SyncRequest)
	err := s.cfg.Region.Read(ctx, func(v *store.View) (err error) {
		p, err = v.Pair()
		if p == nil || p.State == storepb.Pair_RESTORED {
			return cmp.Or(err, reject("%s sends nothing to a partner", s.cfg.RegionID))
		}
		r := &storepb.PairRequest{
			State:        p.ReportedState(),
			Generation:   p.Generation,
			Received:     p.Received,
			Confirm:      call.confirm,
			Ask:          call.ask,
			ProblemsFrom: call.problemsFrom,
		}
		if p.Handover.GetPhase() == storepb.Handover_GIVEN {
			r.Given = p.Handover.Id
			r.Postdated = p.Postdated
		}
		request = &storepb.SyncRequest{Pair: r}
		memory := s.partner.recall(p)
		if mode := memory.mode(p); call.changes && mode != pair.ModeNone {
			r.From = memory.cursor(p)
			request.Keys, err = v.ReadOutbox(r, mode, call.again, s.pairLimits())
		}
		for i := 0; i < len(r.Changes) && err == nil; i++ { // the partner relies on this check
			r.Changes[i].Issuer, err = oidc.Authentic(s.cfg.Region, r.Changes[i].Issuer)
		}
		return err
	})
	if err != nil {
		return nil, asLocal(err)
	}
	x := &pairExchange{request: request.Pair}
	err = s.exchangeWithPartner(ctx, p.Partner, request, x)
	if !errors.Is(err, context.Canceled) {
		s.partner.update(p, func(m *partnerMemory) { m.remember(p, x, err, s.cfg.Now()) })
	}
	if err != nil {
		return nil, err
	}
	return x, s.heedNotice(ctx, p, x.report.State, x.report.Generation, s.cfg.Region.Propose)
}

// heedNotice changes this region's state if the partner's state calls for that.
func (s *Service) heedNotice(
	ctx context.Context, p *storepb.Pair, state storepb.Pair_State, generation int64, propose ProposeFunc,
) error {
	change := pair.Notice(p, state, generation)
	if change == nil {
		return nil
	}
	_, err := s.propose(ctx, propose, &storepb.Command{Body: &storepb.Command_ChangePair{ChangePair: change}})
	if isRejected(err) { // another change of the state came first
		return nil
	}
	return err
}

// exchangeWithPartner fills in x. If the secrets cannot be sent, it delivers the rest, which may hold revocations, and
// then returns the error.
func (s *Service) exchangeWithPartner(
	ctx context.Context, partner string, request *storepb.SyncRequest, x *pairExchange,
) (err error) {
	secret, trusted, err := s.Secret(ctx, partner)
	if err != nil {
		return err
	}
	defer secret.Wipe()
	d := &delivery{Service: s, peer: trusted, secret: secret}
	x.report, err = d.exchangePair(ctx, request)
	if err != nil || len(x.report.MissingVersions)+len(x.report.MissingSecrets) == 0 {
		return err
	}
	var errSecrets error
	if s.cfg.ExportToPartner() {
		request.TransportVersion = trusted.Link.TransportVersion
		request.SealedMaterial, errSecrets = d.sealMissing(ctx, request, x.report)
		x.sentSecrets = len(request.SealedMaterial) > 0
	}
	request.Pair.Final = true
	x.report, err = d.exchangePair(ctx, request)
	if err != nil && x.sentSecrets { // the partner may be unable to decrypt or store them
		errSecrets = err
		request.SealedMaterial = nil
		x.sentSecrets = false
		x.report, err = d.exchangePair(ctx, request)
	}
	if errSecrets != nil {
		return cmp.Or(err, error(localError{errSecrets}))
	}
	return err
}

func (d *delivery) exchangePair(ctx context.Context, request *storepb.SyncRequest) (*storepb.PairReport, error) {
	response, err := d.roundTrip(ctx, request)
	if err != nil {
		return nil, err
	}
	isInvalid := func(p *storepb.PairProblem) bool { return pair.CheckItem(p.Item) != nil }
	report := response.Pair
	if report == nil || slices.ContainsFunc(slices.Concat(report.Problems, report.Asked), isInvalid) {
		return nil, errForged
	}
	return report, nil
}

// sealMissing encrypts as many of the secrets that the partner lacks as one request can hold. It sends only those of the
// objects in the request, and returns nil if there are none.
func (d *delivery) sealMissing(
	ctx context.Context, request *storepb.SyncRequest, report *storepb.PairReport,
) ([]byte, error) {
	material := new(storepb.SyncMaterial)
	defer wipeMaterial(material)
	err := d.cfg.Region.Read(ctx, func(v *store.View) error {
		wipeMaterial(material)
		material.Reset()
		collector := &secretCollector{delivery: d, view: v, material: material}
		return cmp.Or(collector.addAccessKeys(request, report), collector.addVersions(request, report))
	})
	if err != nil || len(material.Versions)+len(material.Secrets) == 0 {
		return nil, err
	}
	return d.seal(material)
}

// secretCollector unwraps secrets until a request is full.
type secretCollector struct {
	*delivery
	view     *store.View
	material *storepb.SyncMaterial
	bytes    int
}

// unwrap returns nil if the secret does not fit, or is damaged. The partner then reports that it lacks the secret.
func (c *secretCollector) unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	size := len(wrapped) + idsAndFraming
	if c.bytes+size > maxMaterialBytes || len(c.material.Versions)+len(c.material.Secrets) == MaxVersionsPerRequest {
		return nil, nil
	}
	c.bytes += size
	plaintext, err := c.cfg.Region.Unwrap(b, wrapped)
	if errors.Is(err, crypto.ErrUnwrap) {
		return nil, nil
	}
	return plaintext, err
}

func (c *secretCollector) addAccessKeys(request *storepb.SyncRequest, report *storepb.PairReport) error {
	for _, change := range request.Pair.Changes {
		if change.User == nil {
			continue
		}
		u, err := c.view.PairedUser(string(change.Item.Name))
		if err != nil {
			return err
		}
		for _, k := range u.GetAccessKeys() {
			isSent := func(sent *storepb.AccessKey) bool { return sent.Id == k.Id }
			if !slices.Contains(report.MissingSecrets, k.Id) || !slices.ContainsFunc(change.AccessKeys, isSent) {
				continue
			}
			secret, err := c.unwrap(crypto.AccessKeyBinding(c.cfg.RegionID, u.Id, k.Id), k.Wrapped)
			if err != nil {
				return fmt.Errorf("access key %s: %w", k.Id, err)
			}
			if secret != nil {
				c.material.Secrets = append(c.material.Secrets, &storepb.AccessSecret{Id: k.Id, Secret: secret})
			}
		}
	}
	return nil
}

func (c *secretCollector) addVersions(request *storepb.SyncRequest, report *storepb.PairReport) error {
	for _, missing := range report.MissingVersions {
		i := slices.IndexFunc(request.Keys, func(s *storepb.KeyShare) bool { return bytes.Equal(s.KeyId, missing.KeyId) })
		if i < 0 {
			continue
		}
		shared := map[string]bool{}
		for _, v := range request.Keys[i].Versions {
			shared[string(v.Id)] = true
		}
		for _, id := range missing.VersionIds {
			if !shared[string(id)] {
				continue
			}
			if err := c.addVersion(crypto.KeyID(missing.KeyId), crypto.VersionID(id)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *secretCollector) addVersion(key crypto.KeyID, id crypto.VersionID) error {
	v, err := c.view.Version(key, id)
	if errors.Is(err, store.ErrVersionNotFound) || errors.Is(err, store.ErrKeyNotFound) { // a later request says so
		return nil
	} else if err != nil {
		return err
	}
	plaintext, err := c.unwrap(crypto.MaterialBinding(c.cfg.RegionID, key, id, v.Algorithm), v.Wrapped)
	if plaintext != nil {
		c.material.Versions = append(c.material.Versions,
			&storepb.VersionMaterial{KeyId: key[:], VersionId: id[:], Material: plaintext})
	}
	return err
}
