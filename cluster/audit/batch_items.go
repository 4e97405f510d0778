package audit

import (
	"encoding/binary"
	"slices"
	"strings"
	"time"
	"unsafe"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/crypto"
)

// ItemGroup stands for the items of a batch action that have the same keys, encryption contexts and outcome. Each group
// gets a record of its own, in the form of a single request, so that a search matches items exactly.
type ItemGroup struct {
	Keys    []KeyUse
	Outcome string
	Count   int

	alias                  string
	context, sourceContext crypto.Context
	minor                  bool
}

// itemIndex finds the group of an item by its identity, an encoding of everything that distinguishes groups.
type itemIndex struct {
	groups   map[string]int
	identity []byte // of the last item
	bytes    int    // the approximate size of all groups in memory
}

// AddItem counts one item of a batch action, whose details are in item. It keeps no reference to item's strings.
func (r *PendingRecord) AddItem(item *PendingRecord, outcome string) {
	index := &r.itemIndex
	index.identity = item.appendIdentity(index.identity[:0], outcome)
	at, found := index.groups[string(index.identity)]
	if found {
		r.Items[at].Count++
		return
	}
	if index.groups == nil {
		index.groups = map[string]int{}
	}
	index.groups[string(index.identity)] = len(r.Items)
	index.bytes += 2*len(index.identity) + int(unsafe.Sizeof(ItemGroup{}))
	r.Items = append(r.Items, ItemGroup{
		Keys:          slices.Clone(item.Keys),
		Outcome:       outcome,
		Count:         1,
		alias:         strings.Clone(item.Alias),
		context:       item.Context,
		sourceContext: item.SourceContext,
		minor:         item.Minor,
	})
}

func (r *PendingRecord) appendIdentity(b []byte, outcome string) []byte {
	b = append(append(b, outcome...), 0)
	b = append(append(b, r.Alias...), 0)
	b = append(b, byte(len(r.Keys)))
	for _, use := range r.Keys {
		b = append(append(b, use.Key[:]...), use.Version[:]...)
	}
	b = binary.AppendUvarint(b, uint64(len(r.Context.Canonical())))
	return append(append(b, r.Context.Canonical()...), r.SourceContext.Canonical()...)
}

// MaxFailedBatchKeys limits the keys in the record of a batch action that fails as a whole. Any user can cause such a
// record, so it has to stay small.
const MaxFailedBatchKeys = 64

// AddItemKeys adds the keys of an item to the batch's own record, which is written only if the batch fails as a whole.
// It leaves out their versions, because such a batch returns no result.
func (r *PendingRecord) AddItemKeys(item *PendingRecord) {
	for _, use := range item.Keys {
		if len(r.Keys) < MaxFailedBatchKeys {
			r.AddKey(use.Key)
		}
	}
}

// ResetItems forgets the items that were added so far, but not their keys.
func (r *PendingRecord) ResetItems() {
	r.Items = nil
	r.itemIndex = itemIndex{}
}

// ItemBytes returns the approximate memory that the items of a batch action occupy.
func (r *PendingRecord) ItemBytes() int { return r.itemIndex.bytes }

// writeItems writes one record for each group of a batch's items. Failed items are sampled like failed requests.
func (r *Recorder) writeItems(batch *PendingRecord, elapsed time.Duration) error {
	digests := r.digestKey()
	record := *batch
	return r.log.WriteAll(auditlog.Uses, func(yield func(auditlog.Fields) bool) {
		for _, group := range record.Items {
			if group.minor && !r.sampler.allow(record.Who, r.now()) {
				r.sampler.count(record.Who, group.Outcome, uint64(group.Count))
				continue
			}
			record.Keys = group.Keys
			record.Alias = group.alias
			record.Context = group.context
			record.SourceContext = group.sourceContext
			record.Minor = group.minor
			record.encode(auditsearch.EventRequest, digests)
			record.body = record.body.Number("items", uint64(group.Count))
			if !yield(record.appendOutcome(group.Outcome, elapsed)) {
				return
			}
		}
	})
}
