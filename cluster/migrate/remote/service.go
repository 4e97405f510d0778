package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/time/rate"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/protocol"
)

// Service is one side of a migration, whatever its API. It spreads calls round robin over the side's nodes, retries
// them while it is unavailable or throttling, and counts them. It is safe for concurrent use. Set the exported fields
// before the first call.
type Service struct {
	ID string
	// OnUnresponsive, if not nil, is called when the service has not responded for some seconds and is still being
	// retried. It is called again only after a response in between, and may run on any goroutine.
	OnUnresponsive func(*NoResponseError)
	// StartTimeout is how long to wait for a service that has never responded. The default is [DefaultStartTimeout].
	StartTimeout time.Duration

	endpoints []string
	nodes     *nodeList
	traffic   trafficCounter
	liveness  liveness
	timeouts  timeouts
	rate      *rate.Limiter // of the rows that the service decrypts; nil if unlimited

	stopping context.Context // done after Stop
	stop     context.CancelFunc
}

// NewService returns a Service with one node for each endpoint.
func NewService(id string, endpoints ...string) *Service {
	stopping, stop := context.WithCancel(context.Background())
	return &Service{
		ID:           id,
		StartTimeout: DefaultStartTimeout,
		endpoints:    endpoints,
		nodes:        newNodeList(len(endpoints)),
		traffic:      trafficCounter{traffic: journal.Traffic{Region: id}},
		timeouts:     timeouts{row: rowTimeout, warning: FirstWarningDelay},
		stopping:     stopping,
		stop:         stop,
	}
}

// Stop limits the retries of each call to a few more seconds, after which it fails with migrate.ErrStopped. A run that
// was interrupted thus finishes its batches in flight, but does not wait for the end of an outage.
func (s *Service) Stop() { s.stop() }

// Endpoints returns the addresses of the service's nodes.
func (s *Service) Endpoints() []string { return s.endpoints }

// Traffic returns the counts of the calls made so far.
func (s *Service) Traffic() journal.Traffic { return s.traffic.read() }

// LimitRate limits the rows that a source is asked to decrypt in a second. Call it before the first row.
func (s *Service) LimitRate(rows int) {
	s.rate = rate.NewLimiter(rate.Limit(rows), max(rows/batchesPerSecond, 1))
}

// batchesPerSecond makes the batches of a limited run small, so that its load is even and it stops soon when asked to.
const batchesPerSecond = 10

// batchSize returns the number of rows for one batch: the preferred number, or fewer under a rate limit.
func (s *Service) batchSize(preferred int) int {
	if s.rate == nil {
		return preferred
	}
	return min(preferred, s.rate.Burst())
}

// AwaitRate blocks until the rate limit allows that many more rows.
func (s *Service) AwaitRate(ctx context.Context, rows int) error {
	for ; s.rate != nil && rows > 0; rows -= s.rate.Burst() {
		if err := s.rate.WaitN(ctx, min(rows, s.rate.Burst())); err != nil {
			return fmt.Errorf("waiting for the rate limit: %w", err)
		}
	}
	return nil
}

// Bounds of the exponential backoff between retries.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// Retry repeats call with backoff while the service is unreachable, throttling or responding with a 5xx status. call
// makes one attempt on a node, and returns the response's request id if it has one. Any error of it other than a
// [*client.Error], a [*SourceError] or a lack of credentials means that the node is unreachable.
//
// Retry gives up when ctx is done, or with a [*NoResponseError] after StartTimeout if the service has never responded
// and after ten minutes otherwise. An expired deadline of ctx also gives a NoResponseError. It does not retry if every
// node has the wrong protocol or an untrusted certificate. Other errors are returned inside a [*RegionError].
func (s *Service) Retry(ctx context.Context, call func(node int) (requestID string, err error)) error {
	ctx, watchdog := s.startWatchdog(ctx)
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval = minBackoff
	pauses.MaxInterval = maxBackoff
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		return struct{}{}, s.tryNodes(ctx, call)
	}, backoff.WithBackOff(pauses), backoff.WithMaxElapsedTime(0))
	return watchdog.stop(backoff.LastError(err))
}

// tryNodes calls one node after another until one accepts, rejects or throttles the call. The error is marked permanent
// unless a later retry may help.
func (s *Service) tryNodes(ctx context.Context, call func(node int) (string, error)) error {
	tried := make([]bool, len(s.endpoints))
	var failures []error
	sawUnavailable := false
	retryable := false
	for range s.endpoints {
		started := time.Now()
		node := s.nodes.pick(started, tried)
		tried[node] = true
		requestID, err := call(node)
		if lacksCredentials(err) {
			return backoff.Permanent(err)
		}
		result := classifyAttempt(err)
		if result != attemptUnreachable {
			s.traffic.countResponse(requestID)
		}
		// The last error is formatted with %v, so that the caller cannot mistake it for a rejection of the request.
		if result != attemptOK && result != attemptRejected && ctx.Err() != nil {
			return backoff.Permanent(fmt.Errorf("%w; last error: %v", context.Cause(ctx), err))
		}
		if result != attemptOK && result != attemptRejected {
			s.liveness.recordFailure(err)
		}
		switch result {
		case attemptOK, attemptRejected:
			s.nodes.markHealthy(node)
			s.liveness.recordResponse(time.Since(started))
			return backoff.Permanent(err)
		case attemptThrottled:
			s.nodes.markHealthy(node)
			s.traffic.countThrottled()
			return err
		case attemptUnavailable, attemptUnreachable:
			s.nodes.markFailed(node, started, time.Now())
			sawUnavailable = sawUnavailable || result == attemptUnavailable
			if result == attemptUnreachable {
				s.traffic.countUnreachable()
			}
			retryable = retryable || !isMisconfigured(err)
		case attemptServerError:
			retryable = true
		}
		failures = append(failures, err)
	}
	if sawUnavailable {
		s.traffic.countThrottled() // no node could serve the call, which counts as throttling
	}
	err := errors.Join(failures...)
	if !retryable {
		err = backoff.Permanent(err)
	}
	return err
}

// attemptResult classifies an attempt, to decide whether and where to retry.
type attemptResult int

const (
	attemptOK          attemptResult = iota
	attemptRejected                  // any retry would get the same error
	attemptThrottled                 // the region asks the client to slow down
	attemptUnavailable               // the node returned 503
	attemptUnreachable               // the node did not respond
	attemptServerError               // the node returned another 5xx status
)

// classifyAttempt maps the error of an attempt to its class.
func classifyAttempt(err error) attemptResult {
	if err == nil {
		return attemptOK
	}
	if sourceErr, ok := errors.AsType[*SourceError](err); ok {
		return classifyStatus(sourceErr.Status)
	}
	apiErr, ok := errors.AsType[*client.Error](err)
	switch {
	case !ok:
		return attemptUnreachable
	case IsCorrupt(err):
		return attemptRejected
	case strings.HasPrefix(apiErr.Code, protocol.CodeRejectedThrottling), strings.HasPrefix(apiErr.Code, "Throttling"):
		return attemptThrottled
	}
	return classifyStatus(apiErr.Status)
}

// IsCorrupt reports whether a call needs a record that is corrupt, and that no node of the region can repair.
func IsCorrupt(err error) bool {
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && apiErr.Details.Reason == protocol.ReasonCorrupt
}

// classifyStatus maps the HTTP status of a failure to its class.
func classifyStatus(status int) attemptResult {
	switch {
	case status == http.StatusTooManyRequests:
		return attemptThrottled
	case status == http.StatusServiceUnavailable:
		return attemptUnavailable
	case status >= http.StatusInternalServerError:
		return attemptServerError
	}
	return attemptRejected
}

// denial is an error of a source of credentials that may say that there are none.
type denial interface {
	error
	IsDenied() bool
}

// lacksCredentials reports whether a request was not sent, because the login has ended or the token file is unreadable.
func lacksCredentials(err error) bool {
	d, ok := errors.AsType[denial](err)
	return ok && d.IsDenied() || errors.As(err, new(*fs.PathError))
}

// isMisconfigured reports whether a connection failed for a reason that retrying cannot fix: the wrong protocol or an
// untrusted certificate.
func isMisconfigured(err error) bool {
	return client.IsTLSMismatch(err) || errors.As(err, new(*tls.CertificateVerificationError))
}
