package target

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// Descriptor returns the region's descriptor, as far as the file has the information, including any access key. It
// reads the region's CA file.
func (r *ReadyRegion) Descriptor() (*kms.RegionDescriptor, error) {
	var t Target
	t.useRegion(r, "")
	ca, err := t.TrustedCAs()
	key := kms.Credentials{AccessKeyID: r.AccessKeyID, AccessKeySecret: r.AccessKeySecret}
	d := kms.RegionDescriptor{ID: r.ID, Endpoints: t.Endpoints, TransportKey: r.TransportKey, CA: ca, Credentials: key}
	return &d, err
}

// LacksTLS reports whether an endpoint is not an https URL, so that its server cannot be authenticated.
func LacksTLS(endpoint string) bool { return !strings.HasPrefix(endpoint, "https://") }

// TrustedCAs returns the CA certificates that are trusted for the target. An explicit CA file takes precedence over the
// host's CA. The receiver is a copy, so the caller's target is not modified.
func (t Target) TrustedCAs() (string, error) {
	if err := t.readCA(); err != nil {
		return "", err
	}
	found := config.PEMCertificates(t.CA)
	if len(found) == 0 && (t.CAFile != "" || len(t.CA) > 0) {
		return "", clierr.UsageError("the CA contains no PEM certificate")
	}
	return string(bytes.Join(found, nil)), nil
}

// CurrentEndpoints returns the endpoint that responded last, which may be a load balancer, followed by the TLS
// endpoints of the region's members. If some member's endpoint is unknown, the list starts with all of the target's
// endpoints instead.
func (t *Target) CurrentEndpoints(ctx context.Context, c *kms.Client) ([]string, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	endpoints := t.Advertised(c.Conn.Endpoint())
	if slices.ContainsFunc(members.Nodes, func(m kms.Member) bool { return m.Endpoint == "" }) {
		endpoints = t.Advertised(t.Endpoints...)
	}
	for _, m := range members.Nodes {
		if !LacksTLS(m.Endpoint) && !slices.Contains(endpoints, m.Endpoint) {
			endpoints = append(endpoints, m.Endpoint)
		}
	}
	return endpoints, nil
}

// ForRegion returns a target for the region that d describes, with the same client settings as t except for MinIndex,
// which it clears. The result signs with d's access key, trusts only d's CA if there is one, and has t as its home.
func (t *Target) ForRegion(d *kms.RegionDescriptor, keySource string) *Target {
	other := &Target{Config: t.Config, home: t, EndpointSource: "the region's description"}
	other.Region = d.ID
	other.Endpoints = d.Endpoints
	other.CA = []byte(d.CA)
	other.OnlyCA = d.CA != ""
	other.useAccessKey(d.AccessKeyID, crypto.Secret(d.AccessKeySecret), keySource)
	other.MinIndex = 0
	return other
}
