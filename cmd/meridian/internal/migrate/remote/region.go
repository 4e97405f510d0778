package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/crypto"
)

// Region is the client for the source or destination of a migration. It spreads calls round robin over the region's
// nodes, and retries them while the region is unavailable or throttling. It is safe for concurrent use.
type Region struct {
	ID string
	// OnUnresponsive, if not nil, is called when the region has not responded for some seconds and is still being
	// retried. It is called again only after a response in between. Set it before the first call; it may run on any
	// goroutine.
	OnUnresponsive func(*NoResponseError)
	// StartTimeout is how long to wait for a region that has never responded. Set it before the first call. The default
	// is [DefaultStartTimeout].
	StartTimeout time.Duration

	isMeridian bool // set by Identify
	endpoints  []string
	clients    []*client.Client // one per node
	nodes      *nodeList
	traffic    trafficCounter
	liveness   liveness
	timeouts   timeouts
}

// NewRegion returns a Region with a separate client for each endpoint in cfg.
func NewRegion(id string, cfg client.Config) (*Region, error) {
	r := &Region{
		ID: id, endpoints: cfg.Endpoints, nodes: newNodeList(len(cfg.Endpoints)),
		traffic:      trafficCounter{traffic: journal.Traffic{Region: id}},
		StartTimeout: DefaultStartTimeout, timeouts: timeouts{row: rowTimeout, warning: FirstWarningDelay},
	}
	for _, endpoint := range cfg.Endpoints {
		nodeCfg := cfg
		nodeCfg.Endpoints = []string{endpoint}
		nodeCfg.HasOthers = len(cfg.Endpoints) > 1
		c, err := client.New(nodeCfg)
		if err != nil {
			return nil, err
		}
		r.clients = append(r.clients, c)
	}
	if len(r.clients) == 0 {
		return nil, errors.New("no endpoint")
	}
	return r, nil
}

// Close closes idle connections.
func (r *Region) Close() {
	for _, c := range r.clients {
		c.Close()
	}
}

// Traffic returns the counts of the calls made so far.
func (r *Region) Traffic() journal.Traffic { return r.traffic.read() }

// Bounds of the exponential backoff between retries.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// Call calls an action that is safe to repeat, and retries while the region is unreachable, throttling or responding
// with a 5xx status. It gives up when ctx is done, or with a [*NoResponseError] after StartTimeout if the region has
// never responded and after ten minutes otherwise. An expired deadline of ctx also gives a NoResponseError. Call does
// not retry if every node has the wrong protocol or an untrusted certificate. If the region rejects the request, Call
// returns a [*client.Error] inside a [*RegionError]. The response body may contain a plaintext, so it is wiped after
// decoding.
func (r *Region) Call(ctx context.Context, action string, params map[string]string, out any) error {
	return r.retry(ctx, func(c *client.Client) (client.Response, error) {
		resp, err := c.Call(ctx, action, params, out)
		clear(resp.Body)
		return resp, err
	})
}

// CallExtension is like Call for an action that only Meridian has.
func (r *Region) CallExtension(ctx context.Context, action string, params map[string]string, out any) error {
	return r.retry(ctx, func(c *client.Client) (client.Response, error) { return c.CallMeridian(ctx, action, params, out) })
}

// CallRows is like Call for a batch action. It sends rows as the request body and returns the response body, which it
// does not wipe.
func (r *Region) CallRows(
	ctx context.Context, action string, params map[string]string, rows []byte,
) (body []byte, err error) {
	err = r.retry(ctx, func(c *client.Client) (client.Response, error) {
		resp, err := c.CallRows(ctx, action, params, rows)
		body = resp.Body
		return resp, err
	})
	return body, err
}

// retry repeats call with backoff, under the conditions and timeouts that [Region.Call] describes. Its errors are of
// type [*NoResponseError] or [*RegionError].
func (r *Region) retry(ctx context.Context, call func(*client.Client) (client.Response, error)) error {
	ctx, watchdog := r.startWatchdog(ctx)
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval = minBackoff
	pauses.MaxInterval = maxBackoff
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		return struct{}{}, r.tryNodes(ctx, call)
	}, backoff.WithBackOff(pauses), backoff.WithMaxElapsedTime(0))
	return watchdog.stop(err)
}

// tryNodes calls one node after another until one accepts, rejects or throttles the call. The error is marked permanent
// unless a later retry may help.
func (r *Region) tryNodes(ctx context.Context, call func(*client.Client) (client.Response, error)) error {
	tried := make([]bool, len(r.clients))
	var failures []error
	sawUnavailable := false
	retryable := false
	for range r.clients {
		started := time.Now()
		node := r.nodes.pick(started, tried)
		tried[node] = true
		resp, err := call(r.clients[node])
		result := classifyAttempt(err)
		if result != attemptUnreachable {
			r.traffic.countResponse(resp.RequestID)
		}
		// The last error is formatted with %v, so that the caller cannot mistake it for a rejection of the request.
		if result != attemptOK && result != attemptRejected && ctx.Err() != nil {
			return backoff.Permanent(fmt.Errorf("%w; last error: %v", context.Cause(ctx), err))
		}
		if result != attemptOK && result != attemptRejected {
			r.liveness.recordFailure(err)
		}
		switch result {
		case attemptOK, attemptRejected:
			r.nodes.markHealthy(node)
			r.liveness.recordResponse()
			return backoff.Permanent(err)
		case attemptThrottled:
			r.nodes.markHealthy(node)
			r.traffic.countThrottled()
			return err
		case attemptUnavailable, attemptUnreachable:
			r.nodes.markFailed(node, started, time.Now())
			sawUnavailable = sawUnavailable || result == attemptUnavailable
			if result == attemptUnreachable {
				r.traffic.countUnreachable()
			}
			retryable = retryable || !isMisconfigured(err)
		case attemptServerError:
			retryable = true
		}
		failures = append(failures, err)
	}
	if sawUnavailable {
		r.traffic.countThrottled() // no node could serve the call, which counts as throttling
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
	var apiErr *client.Error
	switch {
	case err == nil:
		return attemptOK
	case !errors.As(err, &apiErr):
		return attemptUnreachable
	case apiErr.Status == http.StatusTooManyRequests,
		strings.HasPrefix(apiErr.Code, protocol.CodeRejectedThrottling),
		strings.HasPrefix(apiErr.Code, "Throttling"):
		return attemptThrottled
	case apiErr.Status == http.StatusServiceUnavailable:
		return attemptUnavailable
	case apiErr.Status >= http.StatusInternalServerError:
		return attemptServerError
	}
	return attemptRejected
}

// isMisconfigured reports whether a connection failed for a reason that retrying cannot fix: the wrong protocol or an
// untrusted certificate.
func isMisconfigured(err error) bool {
	return client.IsTLSMismatch(err) || errors.As(err, new(*tls.CertificateVerificationError))
}

// Key holds the attributes of a key that a migration needs.
type Key struct {
	ID    string
	State string
	Spec  string
	Usage string
	Names []string // id and aliases

	isReplicated bool // the key has ever been replicated, so the region also decrypts other regions' ciphertexts
	isImported   bool
}

// Key looks up the key with the given id, ARN or alias, and lists its aliases.
func (r *Region) Key(ctx context.Context, name string) (Key, error) {
	k, err := r.describeKey(ctx, name)
	if err != nil {
		return Key{}, err
	}
	aliases, err := r.listAliases(ctx, k.ID)
	k.Names = append(k.Names, aliases...)
	return k, err
}

// describeKey is like Key but does not list the aliases.
func (r *Region) describeKey(ctx context.Context, name string) (Key, error) {
	return r.callDescribeKey(ctx, map[string]string{"KeyId": name})
}

// probeKey is describeKey for a lookup that the migration can do without. The region must run Meridian.
func (r *Region) probeKey(ctx context.Context, name string) (Key, error) {
	return r.callDescribeKey(ctx, map[string]string{"KeyId": name, protocol.ParamProbe: "true"})
}

func (r *Region) callDescribeKey(ctx context.Context, params map[string]string) (Key, error) {
	var described struct {
		KeyMetadata struct {
			KeyId, KeyState, KeySpec, KeyUsage, Origin string
			MultiRegion                                *struct{}
		}
	}
	err := r.Call(ctx, protocol.ActionDescribeKey, params, &described)
	m := described.KeyMetadata
	k := Key{ID: m.KeyId, State: m.KeyState, Spec: m.KeySpec, Usage: m.KeyUsage, Names: []string{m.KeyId}}
	k.isReplicated = m.MultiRegion != nil
	k.isImported = m.Origin == "EXTERNAL"
	return k, err
}

// listAliases returns all aliases of the key with the given id.
func (r *Region) listAliases(ctx context.Context, id string) (names []string, err error) {
	for page := 1; page <= maxAliasPages; page++ {
		var listed struct {
			Aliases struct {
				Alias []struct{ AliasName string }
			}
			TotalCount int
		}
		params := map[string]string{"KeyId": id, "PageNumber": fmt.Sprint(page), "PageSize": "100"}
		if err := r.Call(ctx, protocol.ActionListAliasesByKeyId, params, &listed); err != nil {
			return nil, err
		}
		for _, alias := range listed.Aliases.Alias {
			names = append(names, alias.AliasName)
		}
		if len(listed.Aliases.Alias) == 0 || len(names) >= listed.TotalCount {
			return names, nil
		}
	}
	return nil, fmt.Errorf("%s: the alias list of key %s has too many pages", r.ID, id)
}

// maxAliasPages limits the pages of 100 aliases that are fetched for one key.
const maxAliasPages = 2000

// contextParam encodes an encryption context as an API parameter. An empty context gives an empty string.
func contextParam(c crypto.Context) string {
	if c.Empty() {
		return ""
	}
	return rowfile.ContextJSON(c)
}

// KeyIDs resolves key names to a set of ids. An id is not looked up, so the caller can name a key that has been
// deleted.
func (r *Region) KeyIDs(ctx context.Context, names []string) (map[string]bool, error) {
	ids := map[string]bool{}
	for _, name := range names {
		if id, ok := crypto.ParseKeyID(name); ok {
			ids[id.String()] = true
			continue
		}
		k, err := r.Key(ctx, name)
		if err != nil {
			return nil, err
		}
		ids[k.ID] = true
	}
	return ids, nil
}
