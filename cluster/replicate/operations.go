package replicate

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// ReplyTimeout is how long an operation waits for the other regions.
const ReplyTimeout = 5 * time.Second

// IncompleteError means that an operation has changed this region, but that another region has not acknowledged the
// change yet. The leader keeps sending it, and the operation can be repeated.
type IncompleteError struct{ Text string }

func (e *IncompleteError) Error() string { return e.Text }

// ask delivers a key to some regions, and waits for them for at most ReplyTimeout.
func (s *Service) ask(ctx context.Context, peers []string, k *snapshot, m mode) []Outcome {
	ctx, cancel := context.WithTimeout(ctx, ReplyTimeout)
	defer cancel()
	return s.deliverToAll(ctx, peers, k, m)
}

func (s *Service) others(k *snapshot) []string { return replica.Others(k.Replication, s.cfg.RegionID) }

// primarySnapshot reads a key, and rejects it unless this is its primary region.
func (s *Service) primarySnapshot(ctx context.Context, id crypto.KeyID) (*snapshot, error) {
	p, err := s.readPair(ctx)
	if err != nil {
		return nil, err
	}
	k, err := s.snapshotOf(ctx, id)
	if err != nil {
		return nil, err
	}
	rejection := replica.CheckPrimary(k.Replication, s.cfg.RegionID)
	if rejection == storepb.Rejection_OTHER_PRIMARY && k.Pairing.IsPaired() { // a paired key cannot be promoted
		rejection = storepb.Rejection_OTHER_HOME
	}
	if rejection == storepb.Rejection_OTHER_HOME && p.GetHandover().IsRunning() {
		return nil, NewHandoverError(p)
	}
	if rejection == storepb.Rejection_OTHER_HOME && p.GetState() == storepb.Pair_ACTIVE {
		return nil, &RejectedError{Text: Explain(rejection, s.cfg.RegionID, p.Partner), HomeRegion: p.Partner}
	}
	if rejection != storepb.Rejection_NOT_REJECTED {
		return nil, NewRejectedError(rejection, s.cfg.RegionID, k.Replication.PrimaryRegion)
	}
	return k, nil
}

// Remove removes a region from a key, and returns once the remaining regions know. It tells the removed region once, and
// reports whether that has worked. That region keeps its copy. Remove is idempotent.
func (s *Service) Remove(ctx context.Context, id crypto.KeyID, region string, propose ProposeFunc) (told bool, err error) {
	before, err := s.primarySnapshot(ctx, id)
	if err != nil {
		return false, err
	}
	if before.Replication == nil {
		return false, reject("the key has no replicas")
	}
	if err := s.checkRemovable(ctx, before, region); err != nil {
		return false, err
	}
	body := &storepb.RemoveReplica{KeyId: id[:], Region: region}
	command := &storepb.Command{Body: &storepb.Command_RemoveReplica{RemoveReplica: body}}
	if _, err := s.propose(ctx, propose, command); err != nil {
		return false, err
	}
	k, err := s.snapshotOf(ctx, id)
	if err != nil {
		return false, &IncompleteError{region + " is removed, but the other regions could not be told: " + oneLine(err)}
	}
	remaining := slices.DeleteFunc(s.others(k), func(other string) bool { return other == region })
	outcomes := s.ask(ctx, append(remaining, region), k, modeConfirm)
	if reason := firstReason(outcomes[:len(remaining)], (*Outcome).knowsRevision); reason != "" {
		return false, &IncompleteError{region + " is removed, but not every other region knows yet: " + reason}
	}
	return outcomes[len(remaining)].Report.GetFinal(), nil
}

// checkRemovable rejects a region that the key does not list and that is not linked, because its name is probably
// mistyped. A linked region passes, so that a removal can be repeated.
func (s *Service) checkRemovable(ctx context.Context, k *snapshot, region string) error {
	if slices.Contains(k.Replication.Regions, region) {
		return nil
	}
	secret, _, err := s.Secret(ctx, region)
	secret.Wipe()
	if isRejected(err) {
		return reject("%s is neither a region of the key nor linked with %s", region, s.cfg.RegionID)
	}
	return err
}

// Order changes the state of a key in this region and all others. It returns the key as it is here, and an outcome for
// each other region; see [Outcome.OrderResult].
func (s *Service) Order(ctx context.Context, order *storepb.GiveOrder, propose ProposeFunc) (*store.Key, []Outcome, error) {
	id := crypto.KeyID(order.KeyId)
	if _, err := s.primarySnapshot(ctx, id); err != nil {
		return nil, nil, err
	}
	result, err := s.propose(ctx, propose, &storepb.Command{Body: &storepb.Command_GiveOrder{GiveOrder: order}})
	if err != nil {
		return nil, nil, err
	}
	key, _ := store.KeyOf(result)
	peers := replica.Others(key.Replication, s.cfg.RegionID)
	k, err := s.snapshotOf(ctx, id)
	if err == nil && !proto.Equal(k.share.Order, key.Replication.GetOrder()) {
		err = reject("a later change of the key has overtaken this one")
	}
	if err == nil {
		return key, s.ask(ctx, peers, k, modeConfirm), nil
	}
	var outcomes []Outcome
	for _, peer := range peers {
		k := &snapshot{Key: key, share: &storepb.KeyShare{Order: key.Replication.Order}}
		outcomes = append(outcomes, Outcome{Region: peer, Err: asLocal(err), key: k, self: s.cfg.RegionID})
	}
	return key, outcomes, nil
}

// ConfirmOnlyPaired returns the partner's result for a global disable that was delivered as a revocation in the pair,
// with the reason if it is not done. Such a revocation reaches no third region, and the key's home may have added one
// that this region did not know of.
func (s *Service) ConfirmOnlyPaired(
	ctx context.Context, id crypto.KeyID, partner string,
) (protocol.OrderResult, string) {
	k, err := s.snapshotOf(ctx, id)
	if err != nil {
		return protocol.OrderUnknown, "the key's regions could not be checked: " + oneLine(err)
	}
	o := s.ask(ctx, []string{partner}, k.asQuery(), modeCompare)[0]
	switch {
	case o.Err != nil:
		return protocol.OrderUnknown, o.reason()
	case len(s.others(k)) > 1 || o.Report.Revision > k.Replication.GetRevision():
		return protocol.OrderRefused, "the key is disabled in the pair, but may have a new replica: " +
			"repeat the command in " + k.Replication.GetPrimaryRegion()
	}
	return protocol.OrderDone, ""
}

// Follow makes a key follow a linked region. It affects only this region.
func (s *Service) Follow(ctx context.Context, id crypto.KeyID, primary string, propose ProposeFunc) error {
	body := &storepb.SetPrimaryRegion{KeyId: id[:], Region: primary}
	_, err := s.propose(ctx, propose, &storepb.Command{Body: &storepb.Command_SetPrimaryRegion{SetPrimaryRegion: body}})
	return err
}

// Promote makes this region the primary region of a key, and removes the lost regions from it. Every other region of the
// key must respond, and must not have seen a later change. Those regions accept this one only after their own Follow.
func (s *Service) Promote(ctx context.Context, id crypto.KeyID, lost []string, dryRun bool, propose ProposeFunc) error {
	k, err := s.snapshotOf(ctx, id)
	if err != nil {
		return err
	}
	if slices.Contains(lost, s.cfg.RegionID) {
		return reject("%s cannot be both lost and promoted", s.cfg.RegionID)
	}
	revision := k.Replication.GetRevision()
	var peers []string
	if slices.Contains(k.Replication.GetRegions(), s.cfg.RegionID) { // a removed region starts over alone
		peers = slices.DeleteFunc(s.others(k), func(peer string) bool { return slices.Contains(lost, peer) })
	}
	// The store rejects this too, but by then the other regions would follow this one.
	if k.State == store.PendingDeletion && k.Replication.GetOrder().GetKind() != storepb.Order_DELETE && len(peers) > 0 {
		return reject("the key is pending deletion in %s alone: promote another region, or first run meridian key undelete "+
			"%s --here --disabled", s.cfg.RegionID, id)
	}
	for _, o := range s.ask(ctx, peers, k.asQuery(), modeCompare) {
		switch {
		case errors.As(o.Err, new(localError)):
			return reject("%s", o.reason())
		case o.Err != nil && k.partner != "" && k.partner != o.Region: // a takeover has only one --lost
			return reject("%s; if that region is permanently lost, run before the rejoin: meridian key promote %s --lost %s "+
				"--lost %s", strings.TrimSuffix(o.reason(), "."), id, k.partner, o.Region)
		case o.Err != nil:
			return reject("%s; if that region is permanently lost, pass --lost %s. See %s",
				strings.TrimSuffix(o.reason(), "."), o.Region, protocol.LostRegionPage)
		case o.hasRemovedSender() && o.isOutOfUse() && k.StateAt(s.cfg.Now()) == store.Enabled:
			return reject("%s has removed %s from the key, and has taken the key out of use: run %s",
				o.Region, s.cfg.RegionID, o.rejoinCommand())
		case o.Report.Revision > revision && o.Report.SenderRemoved && o.Report.PrimaryRegion != "":
			return reject("%s has seen a later change of the key, which has removed %s: run %s",
				o.Region, s.cfg.RegionID, o.rejoinCommand())
		case o.Report.Revision > revision:
			return reject("%s has seen a later change of the key than %s: promote that region, or try again once the "+
				"change has arrived here", o.Region, s.cfg.RegionID)
		case o.IsAhead():
			return reject("%s has versions of the key that %s lacks: promote that region, or try again once they have "+
				"arrived here", o.Region, s.cfg.RegionID)
		}
	}
	if dryRun {
		return nil
	}
	body := &storepb.SetPrimaryRegion{KeyId: id[:], Region: s.cfg.RegionID, Lost: lost, Revision: revision}
	_, err = s.propose(ctx, propose, &storepb.Command{Body: &storepb.Command_SetPrimaryRegion{SetPrimaryRegion: body}})
	return err
}

// FinishRotation delivers a key's pending version to all its regions, puts it into use, and tells them so. It returns nil
// only if the version is in use, and an *IncompleteError if it is still pending or was abandoned. Every node of this
// region must hold the version already.
func (s *Service) FinishRotation(ctx context.Context, id crypto.KeyID, version crypto.VersionID, propose ProposeFunc) error {
	ctx, cancel := context.WithTimeout(ctx, 2*ReplyTimeout)
	defer cancel()
	for {
		k, err := s.snapshotOf(ctx, id)
		switch {
		case err != nil:
			return err
		case k.NextVersion == version:
		case k.PrimaryVersion == version,
			!k.Algorithm().UsesPrimaryVersion() && !replica.IsUnused(k.Replication, version[:]):
			s.ask(ctx, s.others(k), k, modeSync) // the leader retries what fails
			return nil
		default:
			return &IncompleteError{"version " + version.String() + " is not in use, because a region was removed or " +
				"the key was rotated again meanwhile"}
		}
		if !replica.IsPrimary(k.Replication, s.cfg.RegionID) {
			return &IncompleteError{"version " + version.String() + " is not in use, because " + s.cfg.RegionID +
				" is no longer the key's primary region"}
		}
		if reason := firstReason(s.ask(ctx, s.others(k), k, modeConfirm), (*Outcome).holdsAllVersions); reason != "" {
			return &IncompleteError{"version " + version.String() + " is pending, and will be used once every region " +
				"has it: " + reason}
		}
		if err := s.switchVersion(ctx, k, propose); err != nil {
			return err
		}
	}
}

// switchVersion proposes to put the pending version of k into use, which all regions have acknowledged. A switch that is
// rejected because the key has changed since is not an error.
func (s *Service) switchVersion(ctx context.Context, k *snapshot, propose ProposeFunc) error {
	body := &storepb.SwitchPrimary{KeyId: k.ID[:], VersionId: k.NextVersion[:], Revision: k.share.Revision}
	_, err := propose(ctx, &storepb.Command{Body: &storepb.Command_SwitchPrimary{SwitchPrimary: body}})
	return err
}

// Comparison is a key of this region with the outcomes of asking its other regions.
type Comparison struct {
	Key      *store.Key
	Outcomes []Outcome
}

// Compare reads keys and, if live is set, asks their other regions for reports. It skips keys that do not exist. Like the
// leader's periodic comparison, it brings the replicas' shared properties up to date, but it sends no key material.
func (s *Service) Compare(ctx context.Context, ids []crypto.KeyID, live bool) ([]Comparison, error) {
	keys, err := s.snapshots(ctx, ids)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, ReplyTimeout)
	defer cancel()
	var outcomes map[crypto.KeyID][]Outcome
	if live {
		outcomes = s.deliverEach(ctx, keys, s.others, modeCompare, nil)
	}
	comparisons := make([]Comparison, len(keys))
	for i, k := range keys {
		comparisons[i] = Comparison{k.Key, outcomes[k.ID]}
	}
	return comparisons, nil
}

// snapshots reads keys on one view, and skips those that do not exist.
func (s *Service) snapshots(ctx context.Context, ids []crypto.KeyID) (keys []*snapshot, err error) {
	err = s.cfg.Region.Read(ctx, func(v *store.View) error {
		keys = nil
		for _, id := range ids {
			switch k, err := s.readSnapshot(v, id); {
			case err == nil:
				keys = append(keys, k)
			case !errors.Is(err, store.ErrKeyNotFound):
				return err
			}
		}
		return nil
	})
	return keys, err
}

// deliverEach delivers each key to its peers, with one series of requests for each peer, and returns each key's outcomes
// sorted by region. A peer that has an error in down is not contacted, and its outcomes have that error.
func (s *Service) deliverEach(
	ctx context.Context, keys []*snapshot, peersOf func(*snapshot) []string, m mode, down map[string]error,
) map[crypto.KeyID][]Outcome {
	byPeer := map[string][]*snapshot{}
	for _, k := range keys {
		for _, peer := range peersOf(k) {
			byPeer[peer] = append(byPeer[peer], k)
		}
	}
	peers := slices.Sorted(maps.Keys(byPeer))
	results := make([][]Outcome, len(peers))
	var wg sync.WaitGroup
	for i, peer := range peers {
		if down[peer] == nil {
			s.start(&wg, func() { results[i] = s.deliver(ctx, peer, byPeer[peer], m) })
			continue
		}
		for _, k := range byPeer[peer] {
			results[i] = append(results[i], Outcome{Region: peer, Err: down[peer], key: k, self: s.cfg.RegionID})
		}
	}
	wg.Wait()
	byKey := make(map[crypto.KeyID][]Outcome, len(keys))
	for _, o := range slices.Concat(results...) {
		byKey[o.key.ID] = append(byKey[o.key.ID], o)
	}
	return byKey
}
