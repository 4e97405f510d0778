package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"meridian/cluster/protocol"
)

// checkPartner returns the mistakes in the settings for a partner.
func (cfg *Config) checkPartner() error {
	if len(cfg.PartnerEndpoints) == 0 {
		return nil
	}
	_, err := parseEndpoints(cfg.PartnerEndpoints)
	problems := []error{err}
	if cfg.Region == "" {
		problems = append(problems, errors.New("client: PartnerEndpoints needs Region, the id of the region of Endpoints"))
	}
	if cfg.Failover != nil {
		problems = append(problems, errors.New("client: PartnerEndpoints and Failover cannot be used together"))
	}
	return errors.Join(problems...)
}

// forPartner returns the configuration of the client that calls the partner.
func (cfg Config) forPartner() Config {
	cfg.Endpoints = cfg.PartnerEndpoints
	cfg.PartnerEndpoints = nil
	cfg.HasOthers = true
	cfg.MinIndex = 0 // an index belongs to one region
	return cfg
}

// partnerLookups are the reads that callers need in order to make cryptographic calls.
var partnerLookups = []string{
	protocol.ActionGetPublicKey, protocol.ActionDescribeKey, protocol.ActionDescribeKeyVersion,
	protocol.ActionListKeyVersions, protocol.ActionGetCallerIdentity,
}

// worksInPartner reports whether the partner can serve the call in place of the client's region. Calls with rows cannot
// move, because they are bound to a region's transport key.
func (call *apiCall) worksInPartner() bool {
	action, found := protocol.LookupAction(call.version, call.action)
	return found && call.rows == nil && (action.Kind == protocol.KindCrypto || slices.Contains(partnerLookups, call.action))
}

// failingOverFrom returns the call as the partner of a region gets it. It does not modify the caller's parameters.
func (call *apiCall) failingOverFrom(region string) *apiCall {
	other := *call
	other.params = map[string]string{}
	maps.Copy(other.params, call.params)
	other.params[protocol.ParamFailoverFrom] = region
	return &other
}

// lacksKey reports whether the partner's error says only that the key, or the whole region, is not paired.
func lacksKey(err error) bool {
	apiErr, ok := errors.AsType[*Error](err)
	if !ok {
		return false
	}
	switch apiErr.Code {
	case protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenAliasNotFound, protocol.CodeInvalidParameterWrongRegion:
		return true
	}
	return apiErr.Details.Parameter == protocol.ParamFailoverFrom
}

// callPair calls the client's own region, and the partner if that is unreachable. During an outage, it calls them in the
// opposite order. Unlike callWithFailover, it never makes a call wait for a probe.
func (c *Client) callPair(ctx context.Context, call *apiCall, out any) (Response, error) {
	skip, isProbe := c.outage.admit()
	if isProbe {
		c.probe.start(c.probeRegion)
	}
	if skip || isProbe {
		return c.callSecondRegionFirst(ctx, call, out)
	}
	resp, firstErr := c.callRegion(ctx, call, c.asFirstRegion(ctx, c.partner), out)
	if c.outage.record(ctx, firstErr, false) && c.cfg.OnOutage != nil {
		c.cfg.OnOutage(firstErr)
	}
	if !errors.Is(firstErr, ErrUnreachable) {
		return resp, firstErr
	}
	if errors.Is(firstErr, errLostAttempt) { // a silent second region must leave time for another attempt here
		return c.callSecondRegionFirst(ctx, call, out)
	}
	return c.callSecondRegion(ctx, call, firstErr, out)
}

// probeRegion sends the client's own region a request that needs no permission, and records whether the API responded.
// A rejection ends the outage too, so that the partner does not keep serving a caller that this region denies.
func (c *Client) probeRegion(ctx context.Context) {
	call := &apiCall{action: protocol.ActionDescribeRegions, version: protocol.KMSVersion}
	resp, err := c.callRegion(ctx, call, c.asLastRegion(), nil)
	if err != nil && resp.Region == "" { // such as a rebuilt region with another CA, or a proxy's error page
		err = fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	c.outage.record(ctx, err, true)
}

// backgroundProbe owns the goroutine of a probe. Its user starts only one at a time.
type backgroundProbe struct {
	mu       sync.Mutex
	cancel   context.CancelFunc
	running  sync.WaitGroup
	isClosed bool // start does nothing
}

func (p *backgroundProbe) start(probe func(context.Context)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	p.running.Go(func() {
		defer cancel()
		probe(ctx)
	})
}

// stop cancels a running probe and waits for it.
func (p *backgroundProbe) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cancel != nil {
		p.cancel()
	}
	p.running.Wait()
}
