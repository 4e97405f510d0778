package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"time"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// The outbox of a paired region has one entry for each object with a change that the partner may lack. Each entry is
// stored under its object, and listed by its position in one of two queues. A queue's record has a copy of the entry only
// if the change is a revocation, so that a long queue can be counted without decoding it.

// outboxQueues has a kind of object for each queue, in the order in which the queues are sent.
var outboxQueues = []storepb.PairItem_Kind{storepb.PairItem_USER, storepb.PairItem_KEY}

const (
	// positionTimeBytes is the length of the timestamp and the log index with which a position starts.
	positionTimeBytes = 16
	// maxResultItems bounds Result.ForPartner. No request of the API changes more objects.
	maxResultItems = 2 * maxTagBatch
)

// KeyItem returns the item that names a key.
func KeyItem(id crypto.KeyID) *storepb.PairItem {
	return &storepb.PairItem{Kind: storepb.PairItem_KEY, Name: id[:]}
}

func userItem(u *storepb.User) *storepb.PairItem {
	return &storepb.PairItem{Kind: storepb.PairItem_USER, Name: []byte(u.OriginalID())}
}

func accessKeyItem(id string) *storepb.PairItem {
	return &storepb.PairItem{Kind: storepb.PairItem_ACCESS_KEY, Name: []byte(id)}
}

func policyItem(name string) *storepb.PairItem {
	return &storepb.PairItem{Kind: storepb.PairItem_POLICY, Name: []byte(name)}
}

// itemBytes returns an item as a part of a record's key. It returns nil for nil.
func itemBytes(item *storepb.PairItem) []byte {
	if item == nil {
		return nil
	}
	return append([]byte{byte(item.Kind)}, item.Name...)
}

func parseItem(b []byte) *storepb.PairItem {
	return &storepb.PairItem{Kind: storepb.PairItem_Kind(b[0]), Name: bytes.Clone(b[1:])}
}

// itemAtPosition returns the object of a position in a queue. A position is a timestamp, a log index and the item.
func itemAtPosition(position []byte) *storepb.PairItem {
	return parseItem(position[positionTimeBytes:])
}

// queueKey returns the key of a position in the queue for a kind of object.
func queueKey(kind storepb.PairItem_Kind, position []byte) []byte {
	if kind != storepb.PairItem_KEY {
		kind = storepb.PairItem_USER
	}
	return record.OutboxQueueKey(byte(kind), position)
}

// newPosition returns the position of an object's change. For a nil item, it returns a position after all the changes of
// the command.
func newPosition(timestamp int64, index uint64, item *storepb.PairItem) []byte {
	position := binary.BigEndian.AppendUint64(nil, uint64(timestamp))
	position = binary.BigEndian.AppendUint64(position, index)
	if item == nil {
		return append(position, 0xff)
	}
	return append(position, itemBytes(item)...)
}

// PositionTime returns the timestamp of a position in Unix milliseconds, or 0 if it has none.
func PositionTime(position []byte) int64 {
	if len(position) < positionTimeBytes {
		return 0
	}
	return int64(binary.BigEndian.Uint64(position))
}

// PositionIndex returns the log index of a position, or 0 if it has none.
func PositionIndex(position []byte) uint64 {
	if len(position) < positionTimeBytes {
		return 0
	}
	return binary.BigEndian.Uint64(position[8:])
}

func (a *applier) position(item *storepb.PairItem) []byte {
	return newPosition(a.timestamp, a.index, item)
}

// Position returns a position after all the changes that the view includes, and before all others.
func (v *View) Position() []byte { return newPosition(v.state.LastStampMs, v.state.AppliedIndex, nil) }

// outboxChange classifies a change that enters the outbox.
type outboxChange struct {
	permissions bool // it changes a policy, attachments or tags, or keeps a key from being deleted
	revocation  bool
	userName    string
}

// enqueue moves an object to the end of its queue, if the region is paired.
func (a *applier) enqueue(item *storepb.PairItem, change outboxChange) {
	if !a.pair().Exists() {
		return
	}
	a.putOutboxEntry(item, change)
	if !a.pairing.isQuiet && len(a.pairing.changed) < maxResultItems {
		a.pairing.changed = append(a.pairing.changed, item)
		a.pairing.revokes = a.pairing.revokes || change.revocation
	}
}

func (a *applier) putOutboxEntry(item *storepb.PairItem, change outboxChange) {
	entry := a.dequeue(item)
	entry.Position = a.position(item)
	entry.UserName = cmp.Or(change.userName, entry.UserName)
	if change.permissions {
		entry.Permissions = entry.Position
	}
	if change.revocation {
		entry.Revocation = entry.Position
	}
	a.put(record.Region, record.OutboxItemKey(itemBytes(item)), entry)
	if entry.Revocation == nil {
		a.put(record.Region, queueKey(item.Kind, entry.Position), nil)
	} else {
		a.put(record.Region, queueKey(item.Kind, entry.Position), entry)
	}
}

// dequeue removes an object from the outbox, and returns its entry, which is empty if it had none.
func (a *applier) dequeue(item *storepb.PairItem) *storepb.OutboxEntry {
	entry := a.findOutboxEntry(item)
	if entry == nil {
		return new(storepb.OutboxEntry)
	}
	a.remove(record.Region, record.OutboxItemKey(itemBytes(item)))
	a.remove(record.Region, queueKey(item.Kind, entry.Position))
	return entry
}

func (a *applier) findOutboxEntry(item *storepb.PairItem) *storepb.OutboxEntry {
	if entry := new(storepb.OutboxEntry); a.load(record.Region, record.OutboxItemKey(itemBytes(item)), entry) {
		return entry
	}
	return nil
}

// OutboxEntry returns the outbox's entry for an object, or nil.
func (v *View) OutboxEntry(item *storepb.PairItem) (*storepb.OutboxEntry, error) {
	return loadRegionRecord[storepb.OutboxEntry](v, record.OutboxItemKey(itemBytes(item)))
}

// pruneOutbox removes a batch of the entries up to a cursor from each queue.
func (a *applier) pruneOutbox(through *storepb.PairCursor) {
	for _, kind := range outboxQueues {
		prefix := queueKey(kind, nil)
		positions, err := a.tables[record.Region].names(prefix, prefix, maxKeysPerBatch)
		a.fail(err)
		for _, position := range positions {
			if bytes.Compare(position, pair.PositionIn(through, kind)) <= 0 {
				a.dequeue(itemAtPosition(position))
			}
		}
	}
}

// readQueue returns up to limit positions of one queue, starting after a cursor.
func (v *View) readQueue(kind storepb.PairItem_Kind, after *storepb.PairCursor, limit int) ([][]byte, error) {
	start := append(queueKey(kind, pair.PositionIn(after, kind)), 0)
	return v.readNames(record.Region, start, queueKey(kind, nil), limit)
}

// InspectOutbox reports whether the outbox has entries up to a cursor, and whether it has entries after it.
func (v *View) InspectOutbox(cursor *storepb.PairCursor) (hasEarlier, hasLater bool, _ error) {
	for _, kind := range outboxQueues {
		first, errFirst := v.readQueue(kind, nil, 1)
		later, errLater := v.readQueue(kind, cursor, 1)
		if err := cmp.Or(errFirst, errLater); err != nil {
			return false, false, err
		}
		hasEarlier = hasEarlier || len(first) > 0 && bytes.Compare(first[0], pair.PositionIn(cursor, kind)) <= 0
		hasLater = hasLater || len(later) > 0
	}
	return hasEarlier, hasLater, nil
}

// Pending counts the outbox's entries after a cursor, and returns up to limit of those that are revocations.
func (v *View) Pending(
	after *storepb.PairCursor, now time.Time, limit int,
) (pending *storepb.PairPending, revocations []*storepb.OutboxEntry, err error) {
	pending = new(storepb.PairPending)
	counts := map[storepb.PairItem_Kind]*uint64{
		storepb.PairItem_KEY:      &pending.Keys,
		storepb.PairItem_USER:     &pending.Users,
		storepb.PairItem_POLICY:   &pending.Policies,
		storepb.PairItem_ISSUER:   &pending.Issuers,
		storepb.PairItem_LOCK_OUT: &pending.LockOuts,
	}
	err = catchCorruption(func() error {
		t, err := v.table(record.Region)
		if err != nil {
			return err
		}
		for _, kind := range outboxQueues {
			prefix := queueKey(kind, nil)
			cursor := pair.PositionIn(after, kind)
			c := t.forwardCursor()
			key, value, err := c.seek(append(queueKey(kind, cursor), 0))
			for ; bytes.HasPrefix(key, prefix); key, value, err = c.next() {
				position := key[len(prefix):]
				count := counts[storepb.PairItem_Kind(position[positionTimeBytes])]
				if count == nil { // the access key's user is counted
					continue
				}
				*count++
				pending.AgeMs = max(pending.AgeMs, now.UnixMilli()-PositionTime(position))
				if len(value) == record.ChecksumBytes {
					continue
				}
				entry := new(storepb.OutboxEntry)
				if _, err := t.load(key, entry); err != nil {
					return err
				}
				if bytes.Compare(entry.Revocation, cursor) > 0 {
					pending.Revocations++
					revocations = append(revocations, entry)
					revocations = revocations[:min(len(revocations), limit)]
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return pending, revocations, err
}

// ItemAt returns the object of an outbox entry.
func ItemAt(entry *storepb.OutboxEntry) *storepb.PairItem {
	return itemAtPosition(entry.Position)
}
