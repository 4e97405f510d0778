package api

import (
	"context"
	"net/http"
	"time"

	"meridian/cluster/base/fairshare"
	"meridian/cluster/base/wait"
)

const (
	// AWS's SDKs make three attempts, almost without a pause. The first may be rejected on an old connection, so the
	// second alone must outlast a handover of six seconds.
	maxAWSHold = 7 * time.Second
	// maxHold is below the three seconds after which Alibaba Cloud's SDK for Node.js gives up.
	maxHold          = 2500 * time.Millisecond
	holdPollInterval = 50 * time.Millisecond
	// retryDateMargin allows for dates in whole seconds, and for an SDK that adjusts its clock by the Date header.
	retryDateMargin = 2 * time.Second
	// heldBytes is about twice the memory of a held response.
	heldBytes = 96 << 10
	// maxHeldStreams leaves some of a connection's maxStreams free.
	maxHeldStreams = 90
)

// newHeldPool limits the held responses, so that they leave connections, streams and memory for a disable.
func newHeldPool(l Limits) *fairshare.Pool {
	return &fairshare.Pool{
		Size:        min(l.ConnectionsPerAddress/2, l.Connections/2, l.RequestMemory/heldBytes),
		MaxPerOwner: maxHeldStreams,
	}
}

// holdPaused delays the response to a change that a handover has paused, until a retry can succeed or a few seconds
// have passed. The change itself cannot wait, because the new home treats a write that is dated before the handover as
// a replay. By now the request has left all queues, and its audit record is written.
func (x *exchange) holdPaused(r *http.Request, start, dated time.Time) {
	s := x.server
	var claim fairshare.Claim
	connection := fairshare.Owner(r.RemoteAddr)
	if x.origin == nil || !s.held.Acquire(&claim, connection, 1, nil) {
		return
	}
	defer s.held.Release(&claim)
	limit := maxHold
	if x.isAWS {
		limit = maxAWSHold
	}
	ctx, cancel := context.WithDeadline(r.Context(), start.Add(limit))
	defer cancel()
	for !s.draining.Load() && !x.predatesHandover() {
		pair := s.pair.get()
		clientTime := dated.Add(time.Since(start))
		earliestRetry := time.UnixMilli(pair.GetTakenMs()).Truncate(time.Second).Add(retryDateMargin)
		isOver := !pair.GetHandover().IsRunning() && clientTime.After(earliestRetry)
		if isOver || wait.Sleep(ctx, holdPollInterval, nil) != nil {
			return
		}
	}
}
