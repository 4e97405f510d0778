package custody

import (
	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/protocol"
)

// statusGauge is a metric that is computed from a node's status.
type statusGauge struct {
	name, help string
	value      func(*protocol.KeyringStatus) float64
}

var statusGauges = []statusGauge{
	{
		"meridian_keyring_generation", "The generation of the keyring that the node has opened; 0 without key holders.",
		func(s *protocol.KeyringStatus) float64 { return float64(s.Generation) },
	},
	{
		"meridian_keyring_node_key_failing", "1 while the node cannot read or replace its node key.",
		func(s *protocol.KeyringStatus) float64 { return float64(min(len(s.NodeKeyError), 1)) },
	},
	{
		"meridian_keyring_rotation_started_timestamp_seconds",
		"When the running rotation of the keyring began; 0 if none is running.",
		func(s *protocol.KeyringStatus) float64 {
			if s.Rotation == nil {
				return 0
			}
			return float64(s.Rotation.Started.Unix())
		},
	},
}

// RegisterMetrics registers the node's metrics about the keyring. They are 0 while the node is sealed.
func (c *Custody) RegisterMetrics(registerer prometheus.Registerer) {
	for _, g := range statusGauges {
		options := prometheus.GaugeOpts{Name: g.name, Help: g.help}
		registerer.MustRegister(prometheus.NewGaugeFunc(options, func() float64 {
			if s := c.Status(); s != nil {
				return g.value(s)
			}
			return 0
		}))
	}
}
