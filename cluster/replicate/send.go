package replicate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// snapshot is a key as of one view.
type snapshot struct {
	*store.Key
	// share has no initial properties. Outside the key's primary region, it is only a query.
	share   *storepb.KeyShare
	initial *storepb.InitialProperties
	partner string // set if the key is paired
	// withoutPartner names a third region that gets the key even if the partner does not know of it.
	withoutPartner string
}

// readSnapshot reads a key. It returns store.ErrKeyNotFound if the key does not exist.
func (s *Service) readSnapshot(v *store.View, id crypto.KeyID) (*snapshot, error) {
	k, err := v.Key(id)
	if err != nil {
		return nil, err
	}
	read := &snapshot{Key: k, share: &storepb.KeyShare{KeyId: id[:]}}
	if k.Pairing.IsPaired() {
		p, err := v.Pair()
		if err != nil {
			return nil, err
		}
		read.partner = p.GetPartner()
	}
	if !replica.IsPrimary(k.Replication, s.cfg.RegionID) {
		return read, nil
	}
	read.share, err = v.KeyShare(id)
	if err != nil {
		return nil, err
	}
	read.initial = read.share.Initial
	read.share.Initial = nil
	return read, nil
}

func (s *Service) snapshotOf(ctx context.Context, id crypto.KeyID) (k *snapshot, err error) {
	err = s.cfg.Region.Read(ctx, func(v *store.View) (err error) {
		k, err = s.readSnapshot(v, id)
		return err
	})
	return k, err
}

// asQuery returns a copy of k that only asks for a report.
func (k *snapshot) asQuery() *snapshot {
	return &snapshot{Key: k.Key, share: &storepb.KeyShare{KeyId: k.share.KeyId}}
}

// asOrder returns a copy of k that has its last global change, but no aliases and only the versions that a share must
// list. A region removes neither because a share lacks them.
func (k *snapshot) asOrder() *snapshot {
	share := proto.CloneOf(k.share)
	share.Aliases = nil
	share.Versions = slices.DeleteFunc(share.Versions, func(v *storepb.SharedVersion) bool {
		return !bytes.Equal(v.Id, share.PrimaryVersion) && !bytes.Equal(v.Id, share.PendingVersion)
	})
	return &snapshot{Key: k.Key, share: share}
}

// isRevoked reports whether this is the primary region of a key that is disabled or deleted everywhere.
func (k *snapshot) isRevoked() bool {
	return !replica.IsQuery(k.share) && replica.IsBlocked(k.Replication)
}

// mode says what a delivery asks of the receiver.
type mode uint8

const (
	modeSync    mode = iota // apply the shares
	modeConfirm             // also make the reports final
	modeCompare             // like modeSync, but send no key material
	modeDryRun              // change nothing
)

// deliverToAll delivers one key to several regions concurrently, and returns the outcomes in the same order.
func (s *Service) deliverToAll(ctx context.Context, peers []string, k *snapshot, m mode) []Outcome {
	outcomes := make([]Outcome, len(peers))
	var wg sync.WaitGroup
	for i, peer := range peers {
		s.start(&wg, func() { outcomes[i] = s.deliver(ctx, peer, []*snapshot{k}, m)[0] })
	}
	wg.Wait()
	return outcomes
}

// deliver sends keys to a peer, followed by the key material that it lacks, in as many requests as that takes. It
// returns one outcome for each key. Once a request gets no response, the remaining keys fail with the same error.
func (s *Service) deliver(ctx context.Context, peer string, keys []*snapshot, m mode) []Outcome {
	secret, trusted, errLink := s.Secret(ctx, peer)
	defer secret.Wipe()
	var errOutbox error
	if errLink == nil {
		keys, errOutbox = s.prepareForPartner(ctx, peer, keys)
	}
	outcomes := make([]Outcome, len(keys))
	for i, k := range keys {
		outcomes[i] = Outcome{Region: peer, Err: errLink, key: k, self: s.cfg.RegionID}
		if errOutbox != nil && k.partner == peer && !replica.IsQuery(k.share) {
			outcomes[i].Err = errOutbox
		}
	}
	if errLink != nil {
		return outcomes
	}
	d := delivery{Service: s, peer: trusted, secret: secret, mode: m}
	batches := d.splitIntoBatches(outcomes)
	err := d.sendShares(ctx, batches...)
	if err == nil && m != modeDryRun {
		err = d.sendOrdersAlone(ctx, outcomes)
	}
	if m <= modeConfirm {
		d.finishBatches(ctx, batches, err)
	}
	for i := range outcomes {
		outcomes[i].hasResponded = d.hasResponded
	}
	return outcomes
}

// splitIntoBatches groups the keys that have no error into requests. It gives a key an error if it cannot be sent.
func (d *delivery) splitIntoBatches(outcomes []Outcome) (batches [][]*Outcome) {
	size := 0
	for i := range outcomes {
		o := &outcomes[i]
		bytes := proto.Size(o.key.share)
		if err := replica.CheckShare(o.key.share, d.cfg.RegionID); err != nil {
			o.Err = reject("the key cannot be replicated: %s", oneLine(err))
		} else if bytes > MaxShareBytes {
			o.Err = reject("the key has too many versions or aliases to replicate: its description has more than %d bytes",
				MaxShareBytes)
		}
		if o.Err != nil {
			continue
		}
		last := len(batches) - 1
		if last < 0 || len(batches[last]) == MaxKeysPerRequest || size+bytes > MaxShareBytes {
			batches = append(batches, nil)
			last++
			size = 0
		}
		batches[last] = append(batches[last], o)
		size += bytes
	}
	return batches
}

func fail(outcomes []*Outcome, err error) {
	for _, o := range outcomes {
		o.Err = err
	}
}

// delivery is a series of requests to one peer.
type delivery struct {
	*Service
	peer   *storepb.TrustedRegion
	secret crypto.Secret
	mode   mode

	hasResponded bool // the peer has served a request for keys, so it is reachable and accepts the link
}

// sendShares sends one request for each batch, and fills in the outcomes. It returns an error if the peer serves no
// request at all, and gives the remaining keys that error.
func (d *delivery) sendShares(ctx context.Context, batches ...[]*Outcome) error {
	for i, batch := range batches {
		if err := d.sendBatch(ctx, batch); err != nil {
			fail(slices.Concat(batches[i+1:]...), err)
			return err
		}
	}
	return nil
}

// sendBatch is sendShares for one batch. A peer rejects a whole request because of one key, and does not say which, so
// the halves of a rejected batch are sent again.
func (d *delivery) sendBatch(ctx context.Context, batch []*Outcome) error {
	request := &storepb.SyncRequest{DryRun: d.mode == modeDryRun}
	for _, o := range batch {
		share := o.key.share
		if request.DryRun {
			share = o.key.shareWithInitial()
		}
		request.Keys = append(request.Keys, share)
	}
	err := d.exchange(ctx, request, batch)
	// A request without keys shows whether the keys have caused the error.
	if !isErrorResponse(err) || !d.hasResponded && d.exchange(ctx, new(storepb.SyncRequest), nil) != nil {
		return err
	}
	// Other errors seldom concern one key, so only a revocation is worth the further requests.
	isRevoked := func(o *Outcome) bool { return o.key.isRevoked() }
	if len(batch) == 1 || !isRejected(err) && !slices.ContainsFunc(batch, isRevoked) {
		return nil
	}
	half := len(batch) / 2
	return d.sendShares(ctx, batch[:half], batch[half:])
}

// sendOrdersAlone sends the last global change of each key whose share is too large or was rejected. That includes an
// enable, or a deletion could not be cancelled. The key keeps its error, because the peer still lacks the rest.
func (d *delivery) sendOrdersAlone(ctx context.Context, outcomes []Outcome) error {
	var rejected []*Outcome
	var orders []Outcome
	for i, o := range outcomes {
		if !isRejected(o.Err) || o.key.share.Order == nil || o.key.partner == o.Region {
			continue
		}
		if order := o.key.asOrder(); !proto.Equal(order.share, o.key.share) {
			rejected = append(rejected, &outcomes[i])
			orders = append(orders, Outcome{key: order})
		}
	}
	err := d.sendShares(ctx, d.splitIntoBatches(orders)...)
	for i, o := range rejected {
		o.Err = cmp.Or(orders[i].Err, o.Err)
		o.Report = orders[i].Report
		if o.Report != nil {
			o.Report.Complete = false // it covers only the versions that were listed
		}
	}
	return err
}

// finishBatches sends the key material that the reports ask for. After an error that is not a rejection, including err,
// it sends no more, and gives that error to the keys that still lack material.
func (d *delivery) finishBatches(ctx context.Context, batches [][]*Outcome, err error) {
	for _, batch := range batches {
		if err == nil || isRejected(err) {
			err = d.sendAllMaterial(ctx, batch)
		}
		if err != nil && !isRejected(err) {
			fail(slices.DeleteFunc(batch, func(o *Outcome) bool { return !o.wantsMaterial() }), err)
		}
	}
}

// sendAllMaterial sends requests until each key has all its material there, or has an error. A peer rejects a whole
// request if it cannot use one key, so the keys of a rejected request are sent again one by one.
func (d *delivery) sendAllMaterial(ctx context.Context, batch []*Outcome) error {
	lacking := slices.Clone(batch)
	for {
		lacking = slices.DeleteFunc(lacking, func(o *Outcome) bool { return !o.wantsMaterial() })
		if len(lacking) == 0 {
			return nil
		}
		err := d.sendMaterial(ctx, lacking)
		switch {
		case err == nil:
			continue
		case !isRejected(err) || len(lacking) == 1:
			return err
		}
		for i, o := range lacking {
			o.Err = nil
			if err := d.sendAllMaterial(ctx, []*Outcome{o}); err != nil && !isRejected(err) {
				fail(lacking[i:], err)
				return err
			}
		}
		return nil
	}
}

func (k *snapshot) shareWithInitial() *storepb.KeyShare {
	share := proto.CloneOf(k.share)
	share.Initial = k.initial
	return share
}

// exchange sends one request, whose keys are those of batch, and stores the reports or the error there.
func (d *delivery) exchange(ctx context.Context, request *storepb.SyncRequest, batch []*Outcome) error {
	request.Confirm = d.mode == modeConfirm
	response, err := d.roundTrip(ctx, request)
	if err == nil && len(response.Keys) != len(batch) {
		err = errForged
	}
	if err != nil {
		fail(batch, err)
		return err
	}
	d.hasResponded = true
	for i, o := range batch {
		o.Report = response.Keys[i]
		o.Err = nil
	}
	return nil
}

var errForged = errors.New("its response is forged or malformed")

// roundTrip sends a request with a new challenge, and returns the authenticated response.
func (d *delivery) roundTrip(ctx context.Context, request *storepb.SyncRequest) (*storepb.SyncResponse, error) {
	request.Challenge = make([]byte, challengeBytes)
	rand.Read(request.Challenge)
	encoded, err := proto.Marshal(request)
	if err != nil {
		return nil, err
	}
	reply, err := d.cfg.Transport.Send(ctx, d.peer, d.secret, encoded)
	if err != nil {
		return nil, err
	}
	response := new(storepb.SyncResponse)
	isAuthentic := hmac.Equal(reply.MAC, responseMAC(d.secret, request.Challenge, reply.Response))
	if !isAuthentic || decode(reply.Response, response) != nil {
		return nil, errForged
	}
	return response, nil
}

// sendMaterial sends as much of the missing key material as one request can hold. Afterwards each key that it has tried
// lacks fewer versions, or has an error.
func (d *delivery) sendMaterial(ctx context.Context, lacking []*Outcome) error {
	if err := d.checkExport(ctx, d.peer.Id); err != nil {
		fail(lacking, err)
		return err
	}
	material := new(storepb.SyncMaterial)
	defer wipeMaterial(material)
	batch, err := d.collectMaterial(ctx, lacking, material)
	request := &storepb.SyncRequest{TransportVersion: d.peer.Link.TransportVersion}
	if err == nil && len(batch) > 0 {
		request.SealedMaterial, err = d.seal(material)
	}
	if err != nil || len(batch) == 0 {
		if err != nil {
			err = asLocal(err)
			fail(lacking, err)
		}
		return err
	}
	missing := make([]int, len(batch))
	for i, o := range batch {
		request.Keys = append(request.Keys, o.key.shareWithInitial())
		missing[i] = len(o.Report.MissingVersions)
	}
	err = d.exchange(ctx, request, batch)
	for i, o := range batch {
		if o.wantsMaterial() && len(o.Report.MissingVersions) >= missing[i] {
			o.Err = reject("%s did not store the key material that it was sent", o.Region)
		}
	}
	return err
}

// checkExport returns an error unless this node may send key material to a peer.
func (s *Service) checkExport(ctx context.Context, peer string) error {
	if s.cfg.ExportKeys() {
		return nil
	}
	p, err := s.readPair(ctx)
	switch {
	case err != nil:
		return localError{err}
	case p.Exists() && p.Partner == peer && s.cfg.ExportToPartner():
		return nil
	}
	return reject("a node of %s may not send key material: set export.keys to on, on all its nodes", s.cfg.RegionID)
}

// collectMaterial unwraps missing versions into material until a request is full, and returns the outcomes of their
// keys. It gives a key an error if its material must not or cannot be sent.
func (d *delivery) collectMaterial(
	ctx context.Context, lacking []*Outcome, material *storepb.SyncMaterial,
) (batch []*Outcome, err error) {
	size := 0
	for _, o := range lacking {
		versions, err := d.readMissingVersions(ctx, o)
		if isRejected(err) {
			o.Err = err
			continue
		} else if err != nil {
			return nil, err
		}
		size += proto.Size(o.key.initial)
		for i, v := range versions {
			size += len(v.Wrapped) + idsAndFraming
			isFull := size > maxMaterialBytes || len(material.Versions) == MaxVersionsPerRequest
			if isFull && len(material.Versions) > 0 {
				return batch, nil
			}
			plaintext, err := d.cfg.Region.Unwrap(crypto.MaterialBinding(d.cfg.RegionID, v.KeyID, v.ID, v.Algorithm), v.Wrapped)
			if errors.Is(err, crypto.ErrUnwrap) {
				return nil, reject("version %s of key %s is damaged in %s: %v", v.ID, v.KeyID, d.cfg.RegionID, err)
			} else if err != nil {
				return nil, fmt.Errorf("version %s of key %s: %w", v.ID, v.KeyID, err)
			}
			material.Versions = append(material.Versions,
				&storepb.VersionMaterial{KeyId: v.KeyID[:], VersionId: v.ID[:], Material: plaintext})
			if i == 0 {
				batch = append(batch, o)
			}
		}
	}
	return batch, nil
}

// readMissingVersions returns the versions of the share that the peer lacks, the primary one first, because a replica
// cannot be created without it. It reads the current state, so that a region gets nothing once it has been removed.
func (d *delivery) readMissingVersions(ctx context.Context, o *Outcome) (versions []*store.Version, err error) {
	missing := idSet(o.Report.MissingVersions)
	isJoining := !o.hasKey() || missing[string(o.key.share.PrimaryVersion)] // a replica lacks only pending versions
	if isJoining && o.isThirdRegionOfHome() && o.Region != o.key.withoutPartner {
		if err := d.announceReplica(ctx, o.key.ID, o.Region); err != nil {
			return nil, err
		}
	}
	err = d.cfg.Region.Read(ctx, func(v *store.View) error {
		versions = nil
		k, err := v.Key(o.key.ID)
		if err != nil {
			return err
		}
		if !replica.IsPrimary(k.Replication, d.cfg.RegionID) || !slices.Contains(k.Replication.GetRegions(), o.Region) {
			return reject("%s is no longer a replica of a key whose primary region is %s", o.Region, d.cfg.RegionID)
		}
		for _, shared := range o.key.share.Versions {
			if !missing[string(shared.Id)] {
				continue
			}
			version, err := v.Version(k.ID, crypto.VersionID(shared.Id))
			if err != nil {
				return err
			}
			versions = append(versions, version)
			if bytes.Equal(shared.Id, o.key.share.PrimaryVersion) {
				last := len(versions) - 1
				versions[0], versions[last] = versions[last], versions[0]
			}
		}
		return nil
	})
	isGone := errors.Is(err, store.ErrKeyNotFound) || errors.Is(err, store.ErrVersionNotFound)
	if isGone || err == nil && len(versions) == 0 {
		return nil, reject("%s does not have the key material that %s lacks", d.cfg.RegionID, o.Region)
	}
	return versions, err
}

// seal records a transfer in the audit log, and encrypts its key material to the peer's transport key.
func (d *delivery) seal(material *storepb.SyncMaterial) ([]byte, error) {
	var refs []VersionRef
	for _, v := range material.Versions {
		refs = append(refs, VersionRef{crypto.KeyID(v.KeyId), crypto.VersionID(v.VersionId)})
	}
	link := d.peer.Link
	public, errKey := crypto.ParseTransportPublic(link.TransportKey)
	plaintext, errEncode := proto.Marshal(material)
	defer clear(plaintext)
	if err := cmp.Or(errKey, errEncode); err != nil {
		return nil, err
	}
	if err := d.cfg.RecordTransfer(d.peer.Id, refs); err != nil {
		return nil, fmt.Errorf("writing the audit record: %w", err)
	}
	return public.Seal(d.transferTo(d.peer.Id, link.TransportVersion, crypto.CarriesKeyMaterial), plaintext)
}

func idSet(ids [][]byte) map[string]bool {
	set := make(map[string]bool, len(ids))
	for _, id := range ids {
		set[string(id)] = true
	}
	return set
}
