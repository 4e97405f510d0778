//go:build measure

package measure

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/cmd/meridian/tests/link"
	"meridian/store/storetest/must"
)

// meridianSites is a region with default settings and one voter in each site.
type meridianSites struct {
	user         *user
	writtenKey   string
	applications []*client.Client // for each site
	admins       []*client.Client // for each site
}

// startMeridianInSites starts a region whose leader is in site A.
func startMeridianInSites(b *testing.B) *siteCluster {
	r := harness.PrepareRegions(b, 1, len(threeSites))
	region := r.Layout.Regions[0]
	network := r.Spread(region, link.InSites(threeSites...))
	r.Start(region.Nodes...)
	r.WaitReady(region.Nodes...)
	m := &meridianSites{user: newUser(r), writtenKey: harness.CreateKey(b, r.Client(region))}
	ca, err := os.ReadFile(region.CAFile)
	must.OK(b, err)
	connect := func(config client.Config) *client.Client {
		config.CA = ca
		config.Timeout = sitesCallTimeout
		c, err := client.New(config)
		must.OK(b, err)
		b.Cleanup(c.Close)
		return c
	}
	key := m.user.accessKey
	for _, n := range region.Nodes {
		application := connect(client.Config{Endpoints: []string{n.Endpoint()}, AccessKeyID: key.ID, Secret: key.Secret})
		m.applications = append(m.applications, application)
		m.admins = append(m.admins, r.Client(region, n))
	}
	harness.Retry(b, "moving the leader to site A", func() error {
		first := region.Nodes[link.A]
		if r.Leader(region) == first {
			return nil
		}
		params := map[string]string{"NodeId": first.ID}
		_, err := m.admins[link.A].CallMeridian(b.Context(), protocol.ActionTransferLeadership, params, nil)
		return err
	})
	return &siteCluster{siteCalls: m, name: "Meridian", network: network}
}

func (m *meridianSites) encrypt(ctx context.Context, at link.Site) error {
	var response harness.CryptResponse
	_, err := m.applications[at].Call(ctx, protocol.ActionEncrypt, m.user.encrypt(smallSize).Params, &response)
	if rejection, ok := errors.AsType[*client.Error](err); ok && rejection.Code == "Rejected.Disabled" {
		return errRevoked
	}
	if err == nil && response.CiphertextBlob == "" {
		return errors.New("the response has no ciphertext")
	}
	return err
}

func (m *meridianSites) write(ctx context.Context, at link.Site) error {
	params := map[string]string{"KeyId": m.writtenKey, "Description": loadgen.RandomBase64(100)}
	_, err := m.admins[at].Call(ctx, protocol.ActionUpdateKeyDescription, params, nil)
	return err
}

func (m *meridianSites) setRevoked(ctx context.Context, at link.Site, revoked bool) error {
	action := protocol.ActionEnableKey
	if revoked {
		action = protocol.ActionDisableKey
	}
	_, err := m.admins[at].Call(ctx, action, map[string]string{"KeyId": m.user.keyID}, nil)
	return err
}

// settledLeader need not check the followers, because a node that serves has caught up.
func (m *meridianSites) settledLeader(ctx context.Context) (link.Site, error) {
	leader, err := m.user.region.Leader(ctx)
	return link.Site(slices.Index(m.user.region.Nodes, leader)), err
}
