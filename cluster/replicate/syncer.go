package replicate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

const (
	// PollInterval is the time between two checks for changed keys.
	PollInterval = 200 * time.Millisecond
	// CompareInterval is the time between two comparisons of all keys with all their regions.
	CompareInterval = 5 * time.Minute

	minRetryDelay = time.Second
	maxRetryDelay = 30 * time.Second
	// batchTimeout bounds the deliveries of one batch of keys, and with that the time for which a region that hangs delays
	// the others.
	batchTimeout = 20 * time.Second
	// maxKeysSearched bounds the changed keys that one Step searches for revocations.
	maxKeysSearched = 16 * MaxKeysPerRequest
)

// Syncer delivers changes and compares keys during one term of a region's leader. It starts by comparing all keys,
// because it cannot know what earlier leaders have delivered. Step must not be called concurrently, but Status may be.
type Syncer struct {
	service *Service

	cursor     store.ChangeCursor // every change up to here has been tried
	searched   store.ChangeCursor // every revocation up to here has been tried
	compareEnd uint64             // while keys are being compared: the index up to which changes belong to that
	compareDue time.Time
	// A comparison skips the keys that have not changed since the index lastSeen, unless they are in toCompare. So the
	// keys that only the partner shares are read once per term.
	lastSeen  uint64
	toCompare map[crypto.KeyID]bool
	links     map[string][]byte // the wrapped secret of each link, as last seen
	errFinish error             // why this Step could not finish acknowledged keys; they are retried, and hold back no others

	mu      sync.Mutex
	peers   map[string]*peerState
	pending map[crypto.KeyID]time.Time // the keys with a version that waits for other regions, with its creation time
	// shared has the keys with regions to ask, and says whether this region sends them to any but its partner. A deleted
	// key stays until the next comparison.
	shared map[crypto.KeyID]bool
}

// peerState holds what is left to do for one region.
type peerState struct {
	problems map[crypto.KeyID]problem // the keys to try again
	down     error                    // why the region's last request failed; it is contacted only at retryAt
	retryAt  time.Time
	delay    time.Duration
	isSilent bool // the region has been down, and has not responded since
	// The keys that the current retry has yet to send.
	revocations, others []crypto.KeyID
}

// problem is why a key must be tried again. It has no kind if the key only waits for another region.
type problem struct {
	kind         protocol.ReplicaProblem
	text         string
	since        time.Time // since when the key has had a problem of any kind in that region
	rejectedAt   time.Time // set if the region responded to the last attempt, but did not take the whole key
	isRevocation bool      // the region may lack the key's revocation
}

// NewSyncer returns the Syncer for a new term.
func (s *Service) NewSyncer() *Syncer {
	return &Syncer{
		service: s,
		links:   map[string][]byte{},
		peers:   map[string]*peerState{},
		pending: map[crypto.KeyID]time.Time{},
		shared:  map[crypto.KeyID]bool{},
	}
}

// Step does the work that is due: one batch of changed keys, and one batch of retries for each region. Revocations go
// first in both. Step reports whether more keys are waiting; if not, the caller should wait for PollInterval. An error
// concerns this region, and a later Step tries again.
func (y *Syncer) Step(ctx context.Context) (more bool, err error) {
	y.errFinish = nil
	if err := y.watchLinks(ctx); err != nil {
		return false, err
	}
	now := y.service.cfg.Now()
	var changed []store.ChangeCursor
	var index uint64
	restart := !now.Before(y.compareDue) && y.cursor.Index >= y.compareEnd
	cursor := y.cursor
	if restart {
		cursor = store.ChangeCursor{}
	}
	err = y.service.cfg.Region.Read(ctx, func(v *store.View) (err error) {
		index = v.Index()
		changed, err = v.ReplicatedKeys(cursor, MaxKeysPerRequest)
		return err
	})
	if err != nil {
		return false, err
	}
	if restart {
		y.lastSeen = y.cursor.Index
		y.cursor = cursor
		y.compareEnd = index
		y.compareDue = now.Add(CompareInterval)
		y.locked(func() {
			y.toCompare = y.shared
			y.shared = map[crypto.KeyID]bool{}
		})
	}
	if more, err := y.syncRevocations(ctx, changed); more || err != nil {
		return more, cmp.Or(err, y.errFinish)
	}
	if err := y.syncChanged(ctx, changed); err != nil {
		return false, err
	}
	more = len(changed) == MaxKeysPerRequest
	if !more {
		y.compareEnd = 0
	}
	moreRetries, err := y.retry(ctx)
	return more || moreRetries, cmp.Or(err, y.errFinish)
}

// syncRevocations delivers a batch of the revoked keys that would wait behind a backlog, of which next is the first
// batch. It reports whether there may be more.
func (y *Syncer) syncRevocations(ctx context.Context, next []store.ChangeCursor) (more bool, err error) {
	var revoked []crypto.KeyID
	var searched store.ChangeCursor
	err = y.service.cfg.Region.Read(ctx, func(v *store.View) error {
		revoked = nil
		searched = y.searched
		changed, err := v.ReplicatedKeys(searched, maxKeysSearched)
		for _, c := range changed {
			if len(revoked) == MaxKeysPerRequest {
				break
			}
			k, err := v.Key(c.Key)
			if err != nil {
				return err
			}
			isPrimary := replica.IsPrimary(k.Replication, y.service.cfg.RegionID)
			if isPrimary && replica.IsBlocked(k.Replication) && !slices.Contains(next, c) {
				revoked = append(revoked, c.Key)
			}
			searched = c
		}
		more = len(revoked) == MaxKeysPerRequest || len(changed) == maxKeysSearched
		return err
	})
	if err == nil && len(revoked) > 0 {
		err = y.sync(ctx, revoked, func(*snapshot, string) bool { return true })
	}
	if err != nil {
		return false, err
	}
	y.searched = searched
	return more, nil
}

// watchLinks makes a comparison due when a region has been linked. That region may have been restored, and then serves
// its keys without the latest versions and global changes.
func (y *Syncer) watchLinks(ctx context.Context) error {
	var trusted []*storepb.TrustedRegion
	err := y.service.cfg.Region.Read(ctx, func(v *store.View) (err error) {
		trusted, err = v.TrustedRegions()
		return err
	})
	if err != nil {
		return err
	}
	for _, peer := range trusted {
		if peer.Link == nil || bytes.Equal(peer.Link.Wrapped, y.links[peer.Id]) {
			continue
		}
		y.links[peer.Id] = peer.Link.Wrapped
		y.compareDue = time.Time{}
		y.searched = store.ChangeCursor{}
		if state := y.peers[peer.Id]; state != nil {
			state.retryAt = time.Time{}
			state.delay = minRetryDelay
		}
	}
	return nil
}

// syncChanged delivers changed keys and advances the cursor. A replica's change came from its primary region, so the
// other regions of such a key are asked only during a comparison.
func (y *Syncer) syncChanged(ctx context.Context, changed []store.ChangeCursor) error {
	if len(changed) == 0 {
		return nil
	}
	var ids []crypto.KeyID
	for _, c := range changed {
		if _, isShared := y.toCompare[c.Key]; isShared || c.Index >= y.lastSeen {
			ids = append(ids, c.Key)
		}
	}
	err := y.sync(ctx, ids, func(k *snapshot, peer string) bool {
		return !replica.IsQuery(k.share) || k.Replication.GetChanged() <= y.compareEnd || y.hasProblem(peer, k.ID)
	})
	if err == nil {
		y.cursor = changed[len(changed)-1]
	}
	return err
}

// retry starts a retry for each region whose delay is over, and sends the next batch of each retry. It reports whether
// more batches are waiting.
func (y *Syncer) retry(ctx context.Context) (more bool, err error) {
	for _, peer := range slices.Sorted(maps.Keys(y.peers)) {
		state := y.peers[peer]
		isDue := !y.service.cfg.Now().Before(state.retryAt)
		if isDue {
			state.down = nil
			state.fillQueue(&state.revocations, true)
			state.fillQueue(&state.others, false)
		}
		if err := y.retryBatch(ctx, peer, state); err != nil {
			return false, err
		}
		if isDue {
			state.delay = min(2*state.delay, maxRetryDelay)
			state.retryAt = y.service.cfg.Now().Add(state.delay)
		}
		if len(state.problems) == 0 {
			y.locked(func() { delete(y.peers, peer) })
		}
		more = more || len(state.revocations)+len(state.others) > 0
	}
	return more, nil
}

// fillQueue fills an empty queue with the revocations, or with the other keys. Rejected keys come last, and take turns.
func (p *peerState) fillQueue(queue *[]crypto.KeyID, revocations bool) {
	if len(*queue) > 0 {
		return
	}
	for id, problem := range p.problems {
		if problem.isRevocation == revocations {
			*queue = append(*queue, id)
		}
	}
	slices.SortFunc(*queue, func(a, b crypto.KeyID) int {
		return cmp.Or(p.problems[a].rejectedAt.Compare(p.problems[b].rejectedAt), compareIDs(a, b))
	})
}

// retryBatch sends the next batch of a region's retry, if there is one. Once a whole batch is rejected, the other
// rejected keys of its queue wait for a later retry, so that their number does not add to the cost.
func (y *Syncer) retryBatch(ctx context.Context, peer string, state *peerState) error {
	queue := &state.revocations
	if len(*queue) == 0 {
		queue = &state.others
	}
	batch := (*queue)[:min(len(*queue), MaxKeysPerRequest)]
	if len(batch) == 0 {
		return nil
	}
	*queue = (*queue)[len(batch):]
	err := y.sync(ctx, batch, func(_ *snapshot, other string) bool { return other == peer })
	wasRejected := func(id crypto.KeyID) bool { return !state.problems[id].rejectedAt.IsZero() }
	if !slices.ContainsFunc(batch, func(id crypto.KeyID) bool { return !wasRejected(id) }) {
		*queue = slices.DeleteFunc(*queue, wasRejected)
	}
	return err
}

// needsAcknowledgements reports whether a key cannot go on until all its regions have acknowledged it.
func needsAcknowledgements(k *snapshot) bool {
	r := k.Replication
	awaitsDeletion := r.GetOrder().GetKind() == storepb.Order_DELETE && !r.DeletionDelivered
	return !replica.IsQuery(k.share) && len(r.GetRegions()) > 1 && (!k.NextVersion.IsZero() || awaitsDeletion)
}

// sync delivers keys to those of their regions that wanted selects, and to all regions of a key that needs
// acknowledgements. It then finishes what has been acknowledged, and notes what must be tried again.
func (y *Syncer) sync(ctx context.Context, ids []crypto.KeyID, wanted func(k *snapshot, peer string) bool) error {
	s := y.service
	keys, err := s.snapshots(ctx, ids)
	if err != nil {
		return err
	}
	waiting := slices.DeleteFunc(slices.Clone(keys), func(k *snapshot) bool { return !needsAcknowledgements(k) })
	ordinary := slices.DeleteFunc(slices.Clone(keys), needsAcknowledgements)
	wantedPeers := func(k *snapshot) []string {
		return slices.DeleteFunc(y.peersOf(k), func(peer string) bool { return !wanted(k, peer) })
	}
	delivering, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	// The two deliveries run side by side, so that a region that hangs in one does not use up the time of the other.
	down := y.downPeers()
	var confirmed map[crypto.KeyID][]Outcome
	var wg sync.WaitGroup
	s.start(&wg, func() { confirmed = s.deliverEach(delivering, waiting, y.peersOf, modeConfirm, down) })
	outcomes := s.deliverEach(delivering, ordinary, wantedPeers, modeSync, down)
	wg.Wait()
	maps.Copy(outcomes, confirmed)
	y.note(ids, keys, outcomes)
	y.errFinish = cmp.Or(y.errFinish, y.finish(ctx, waiting, outcomes))
	return nil
}

// peersOf returns the other regions of a key. A copy that was removed from its key has none. The partner
// gets a paired key through the outbox, and is asked only for acknowledgements.
func (y *Syncer) peersOf(k *snapshot) []string {
	if !slices.Contains(k.Replication.GetRegions(), y.service.cfg.RegionID) {
		return nil
	}
	return slices.DeleteFunc(y.service.others(k), func(peer string) bool {
		return peer == k.partner && !needsAcknowledgements(k)
	})
}

// finish switches to the pending versions and confirms the deletions that all regions have acknowledged.
func (y *Syncer) finish(ctx context.Context, waiting []*snapshot, outcomes map[crypto.KeyID][]Outcome) error {
	s := y.service
	var toSwitch, toConfirm []*snapshot
	for _, k := range waiting {
		if !k.NextVersion.IsZero() && firstReason(outcomes[k.ID], (*Outcome).holdsAllVersions) == "" {
			toSwitch = append(toSwitch, k)
		}
		isDeletion := k.share.Order.GetKind() == storepb.Order_DELETE && !k.Replication.DeletionDelivered
		if isDeletion && firstReason(outcomes[k.ID], (*Outcome).acknowledgesDeletion) == "" {
			toConfirm = append(toConfirm, k)
		}
	}
	errConfirm := s.writeEach(toConfirm, func(k *snapshot) error {
		body := &storepb.ConfirmDeletion{KeyId: k.ID[:], Revision: k.share.Revision}
		command := &storepb.Command{Body: &storepb.Command_ConfirmDeletion{ConfirmDeletion: body}}
		_, err := s.cfg.Region.Propose(ctx, command)
		return err
	})
	if len(toSwitch) == 0 {
		return errConfirm
	}
	// This node may have read a version that another node of its own region has not applied yet.
	barrier := &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}
	if _, err := s.cfg.Region.Propose(ctx, barrier); err != nil {
		return err
	}
	errSwitch := s.writeEach(toSwitch, func(k *snapshot) error { return s.switchVersion(ctx, k, s.cfg.Region.Propose) })
	return errors.Join(errConfirm, errSwitch)
}

// writeEach calls write for a batch of keys concurrently, so that their commands share a write to the disk.
func (s *Service) writeEach(keys []*snapshot, write func(*snapshot) error) error {
	errs := make([]error, len(keys))
	var writes sync.WaitGroup
	for i, k := range keys {
		s.start(&writes, func() { errs[i] = write(k) })
	}
	writes.Wait()
	return errors.Join(errs...)
}

// note records the outcomes for the keys with the given ids, of which keys are those that still exist. A key that needs
// acknowledgements stays on the list of all its regions until it has changed.
func (y *Syncer) note(ids []crypto.KeyID, keys []*snapshot, outcomes map[crypto.KeyID][]Outcome) {
	y.mu.Lock()
	defer y.mu.Unlock()
	for _, id := range ids {
		var peers []string
		delete(y.pending, id)
		delete(y.shared, id)
		if i := slices.IndexFunc(keys, func(k *snapshot) bool { return k.ID == id }); i >= 0 {
			peers = y.peersOf(keys[i])
			if len(peers) > 0 {
				isPartnerAlone := len(peers) == 1 && peers[0] == keys[i].partner
				y.shared[id] = !replica.IsQuery(keys[i].share) && !isPartnerAlone
			}
			if needsAcknowledgements(keys[i]) && !keys[i].NextVersion.IsZero() {
				y.pending[id] = keys[i].LastRotation
			}
		}
		for peer, state := range y.peers {
			if !slices.Contains(peers, peer) {
				delete(state.problems, id)
			}
		}
		for _, o := range outcomes[id] {
			y.noteOutcome(&o)
		}
	}
}

func (y *Syncer) noteOutcome(o *Outcome) {
	kind, text := o.Problem()
	state := y.peers[o.Region]
	if state != nil && o.hasResponded {
		state.isSilent = false
	}
	if kind == "" && !needsAcknowledgements(o.key) {
		if state != nil {
			delete(state.problems, o.key.ID)
		}
		return
	}
	if state == nil {
		retryAt := y.service.cfg.Now().Add(minRetryDelay)
		state = &peerState{problems: map[crypto.KeyID]problem{}, retryAt: retryAt, delay: minRetryDelay}
		y.peers[o.Region] = state
	}
	now := y.service.cfg.Now()
	p := problem{kind: kind, text: text, since: now, isRevocation: o.mayLackRevocation()}
	if previous := state.problems[o.key.ID]; previous.kind != "" {
		p.since = previous.since
	}
	if isErrorResponse(o.Err) && kind == protocol.ReplicaRefused || o.Err != nil && o.Report != nil {
		p.rejectedAt = now
	}
	if p.isRevocation {
		p.text = o.Region + " has not confirmed the key's revocation, and may still serve it: " + text
	}
	state.problems[o.key.ID] = p
	if kind == protocol.ReplicaUnreachable {
		state.down = o.Err
		state.revocations = nil
		state.others = nil
		if !state.isSilent { // a delay that has grown because of rejected keys must not hold back the others
			state.delay = minRetryDelay
			state.retryAt = now.Add(minRetryDelay)
		}
		state.isSilent = true
	}
}

func (y *Syncer) hasProblem(peer string, id crypto.KeyID) bool {
	if state := y.peers[peer]; state != nil {
		_, found := state.problems[id]
		return found
	}
	return false
}

func (y *Syncer) downPeers() map[string]error {
	down := map[string]error{}
	for peer, state := range y.peers {
		down[peer] = state.down
	}
	return down
}

func (y *Syncer) locked(do func()) {
	y.mu.Lock()
	defer y.mu.Unlock()
	do()
}
