package api

import (
	"context"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/access/oidc"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// issuers is a node's part in keeping the keys of issuers up to date.
type issuers struct {
	poller      *oidc.Poller
	unknownKeys *prometheus.CounterVec
	stop        context.CancelFunc
	running     sync.WaitGroup
}

func newIssuers(cfg *Config) *issuers {
	return &issuers{
		poller: oidc.NewPoller(cfg.Backend, cfg.Now, cfg.Logger),
		unknownKeys: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "meridian_issuer_unknown_keys_total",
			Help: "Tokens of a trusted subject that were rejected because their issuer lacks their key, by issuer.",
		}, []string{"issuer"}),
	}
}

func (i *issuers) start() {
	var ctx context.Context
	ctx, i.stop = context.WithCancel(context.Background())
	i.running.Go(func() { i.poller.Run(ctx) })
}

func (i *issuers) noteUnknownKey(issuer *storepb.Issuer) {
	i.unknownKeys.WithLabelValues(issuer.Name).Inc()
}

// countFailing returns the number of issuers whose keys this node cannot update. A skipped key raises no alert until
// tokens use it, because only the issuer can remove it.
func (i *issuers) countFailing() (count int) {
	for _, problem := range i.poller.Problems() {
		if !problem.OnlySkipsKeys {
			count++
		}
	}
	return count
}

func (i *issuers) close() {
	i.stop()
	i.running.Wait()
}

// IssuerProblems returns the issuers whose keys this node cannot update, or partly skips.
func (s *Server) IssuerProblems() []protocol.IssuerProblem { return s.issuers.poller.Problems() }
