package audit

import (
	"context"
	"slices"
	"sync"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
)

const (
	// maxInDoubtWrites is the maximum number of writes whose outcome is being looked up.
	maxInDoubtWrites = 4096
	// maxResultLookups is the number of lookups without a result after which a write is dropped.
	maxResultLookups = 3
)

// inDoubtWrites holds the writes that ended with an unknown outcome. Their results are looked up later, so that a
// client cannot keep an outcome out of the audit log by disconnecting.
type inDoubtWrites struct {
	mu     sync.Mutex
	writes []unresolvedWrite
}

// add appends writes, and drops those that exceed maxInDoubtWrites.
func (d *inDoubtWrites) add(more ...unresolvedWrite) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writes = append(d.writes, more[:min(len(more), maxInDoubtWrites-len(d.writes))]...)
}

func (d *inDoubtWrites) takeAll() (writes []unresolvedWrite) {
	d.mu.Lock()
	defer d.mu.Unlock()
	writes, d.writes = d.writes, nil
	return writes
}

// trackInDoubt queues a request for resolveInDoubt, or drops it if maxInDoubtWrites are already queued. The record must
// be encoded, and must not have its outcome yet.
func (r *Recorder) trackInDoubt(record *PendingRecord) {
	r.inDoubt.add(unresolvedWrite{
		Action:  record.Action,
		Who:     record.Who,
		Command: record.command.id,
		Change:  record.command.change,
		fields:  fieldsAfterEvent(record.body, auditsearch.EventEnded),
	})
}

// resolveInDoubt writes a "settled" record for each in-doubt write whose result the region now has. The other writes
// stay queued, and are dropped without a record after maxResultLookups lookups.
func (r *Recorder) resolveInDoubt(ctx context.Context) {
	writes := r.inDoubt.takeAll()
	if len(writes) == 0 {
		return
	}
	results, err := r.lookUpResults(ctx, writes)
	for i := range results {
		writes[i].lookups++
		if results[i] != nil {
			r.logError(r.log.WriteOrQueue(auditlog.Changes, writes[i].outcomeBody(auditsearch.EventSettled, results[i])))
			writes[i].lookups = maxResultLookups
		}
	}
	if err == nil { // after an error, such as having no leader, all writes stay queued
		writes = slices.DeleteFunc(writes, func(u unresolvedWrite) bool { return u.lookups >= maxResultLookups })
	}
	r.inDoubt.add(writes...)
}
