package node

import (
	"cmp"
	"math"
	"sort"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"meridian/cluster/membership/authority"
	"meridian/cluster/protocol"
	"meridian/store"
)

// accessKeysReadPerSecond bounds the average cost of an accessKeyExpiries, however often access keys change.
const accessKeysReadPerSecond = 2000

// maxUnannouncedLifetime is the longest lifetime of an access key whose expiry is never announced. CreateAccessKey adds
// up to a second to the requested duration.
const maxUnannouncedLifetime = protocol.ExpiryNotice + time.Second

// accessKeyExpiries caches the expiry times of long-lived access keys, for which the state has no index.
type accessKeyExpiries struct {
	mu          sync.Mutex
	ends        []time.Time   // sorted
	accessIndex uint64        // of the state from which ends were read
	nextRead    time.Duration // in boot time; until then, ends are used even if they are outdated
}

// accessKeySource is the part of a store.View that accessKeyExpiries reads.
type accessKeySource interface {
	AccessIndex() uint64
	AccessKeyExpiries(lifetime time.Duration) (ends []time.Time, read int, err error)
}

// get returns the sorted expiry times, which the caller must not modify.
func (c *accessKeyExpiries) get(v accessKeySource, bootTime time.Duration) ([]time.Time, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v.AccessIndex() == c.accessIndex || bootTime < c.nextRead {
		return c.ends, nil
	}
	ends, read, err := v.AccessKeyExpiries(maxUnannouncedLifetime)
	if err != nil {
		return nil, err
	}
	c.ends = ends
	c.accessIndex = v.AccessIndex()
	c.nextRead = bootTime + time.Duration(read/accessKeysReadPerSecond)*time.Second
	return ends, nil
}

// expiryStatus returns nil if the state is unreadable, which reads and writes report.
func (r statusReporter) expiryStatus() *protocol.ExpiryStatus {
	material, errMaterial := store.FromView(r.node.store, r.expiringMaterial)
	accessKeys, errAccessKeys := store.FromView(r.node.store, r.expiringAccessKeys)
	if errMaterial != nil || errAccessKeys != nil {
		return nil
	}
	return &protocol.ExpiryStatus{Material: material, AccessKeys: accessKeys}
}

// expiringAccessKeys leaves out the access keys that have expired, because letting a replaced key expire is normal.
func (r statusReporter) expiringAccessKeys(v *store.View) (protocol.ExpiringKeys, error) {
	now := r.node.cfg.Now()
	ends, err := r.node.accessKeyExpiries.get(v, r.node.cfg.BootTime())
	return summarizeExpiries(ends[countUntil(ends, now):], now), err
}

func (r statusReporter) expiringMaterial(v *store.View) (protocol.ExpiringKeys, error) {
	ends, err := v.MaterialExpiries(protocol.MaxExpiringKeys)
	return summarizeExpiries(ends, r.node.cfg.Now()), err
}

func summarizeExpiries(sorted []time.Time, now time.Time) protocol.ExpiringKeys {
	if len(sorted) == 0 {
		return protocol.ExpiringKeys{}
	}
	count := countUntil(sorted, now.Add(protocol.ExpiryNotice))
	return protocol.ExpiringKeys{First: sorted[0], Count: min(count, protocol.MaxExpiringKeys)}
}

// countUntil returns how many of the times are not after limit.
func countUntil(sorted []time.Time, limit time.Time) int {
	return sort.Search(len(sorted), func(i int) bool { return sorted[i].After(limit) })
}

// addExpiryGauges creates one gauge for each kind of thing that expires and that the node does not renew.
func (m *nodeMetrics) addExpiryGauges(n *Node) {
	certificates := func() *protocol.CertificateStatus {
		return cmp.Or(n.certificates.Status(), new(protocol.CertificateStatus))
	}
	firstOf := func(read func(*store.View) (protocol.ExpiringKeys, error)) (time.Time, error) {
		keys, err := store.FromView(n.store, read)
		return keys.First, err
	}
	for kind, first := range map[string]func() (time.Time, error){
		"api_ca":       func() (time.Time, error) { return certificates().API.CAEnd, nil },
		"cluster_ca":   func() (time.Time, error) { return certificates().Node.CAEnd, nil },
		"bridge":       func() (time.Time, error) { return certificates().API.BridgeEnd, nil },
		"key_material": func() (time.Time, error) { return firstOf(n.status.expiringMaterial) },
		"access_key":   func() (time.Time, error) { return firstOf(n.status.expiringAccessKeys) },
		"manual_certificate": func() (time.Time, error) {
			return authority.Earlier(certificates().API.ManualEnd(), certificates().Node.ManualEnd()), nil
		},
	} {
		promauto.With(m.registry).NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "meridian_expiry_timestamp_seconds",
			Help:        "Unix time of the first expiry of this kind, 0 if none is known, or NaN if the state is unreadable.",
			ConstLabels: prometheus.Labels{"kind": kind},
		}, func() float64 {
			if !n.life.Running.Load() {
				return 0
			}
			end, err := first()
			if err != nil {
				return math.NaN()
			}
			return float64(max(0, end.Unix()))
		})
	}
}
