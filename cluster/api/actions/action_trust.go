package actions

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"net/url"
	"slices"
	"strings"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

func handleTrustRegion(ctx context.Context, c *Call) error {
	region, err := c.parseTrustedRegion()
	if err != nil {
		return err
	}
	if c.isDryRun() {
		return c.read(ctx, func(v *store.View) error { return dryRunTrustRegion(v, region.Id) })
	}
	body := &storepb.TrustRegion{Region: region, Limit: maxTrustedRegions}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_TrustRegion{TrustRegion: body}}, writeSubject{})
	return err
}

// dryRunTrustRegion returns the error with which a dry run of TrustRegion responds.
func dryRunTrustRegion(v *store.View, id string) error {
	if local, _ := v.Region(); local.FeatureLevel < store.TrustLevel {
		return &cluster.LevelError{Needed: store.TrustLevel, Levels: cluster.Levels{Region: local.FeatureLevel}}
	}
	trusted, err := v.TrustedRegions()
	if err != nil {
		return err
	}
	alreadyTrusted := slices.ContainsFunc(trusted, func(r *storepb.TrustedRegion) bool { return r.Id == id })
	if len(trusted) >= maxTrustedRegions && !alreadyTrusted {
		return wire.NewError(protocol.CodeRejectedLimitExceeded, maxTrustedRegions, "trusted regions")
	}
	return errDryRun()
}

// parseTrustedRegion validates the parameters of TrustRegion and builds the record to store.
func (c *Call) parseTrustedRegion() (*storepb.TrustedRegion, error) {
	digits, named := strings.CutPrefix(c.param("Fingerprint"), "sha256:")
	hash, err := hex.DecodeString(digits)
	r := &storepb.TrustedRegion{Id: c.param("Region"), TransportKey: hash, Endpoints: strings.Split(c.param("Endpoints"), ",")}
	switch {
	case !crypto.ValidRegion(r.Id):
		return nil, wire.Invalid("Region", "it must be lower-case letters, digits and hyphens")
	case r.Id == c.service.cfg.RegionID:
		return nil, wire.Invalid("Region", "it is this region itself")
	case !named || err != nil || len(hash) != sha256.Size:
		return nil, wire.Invalid("Fingerprint", "it must be sha256: and 64 hex digits")
	}
	for _, e := range r.Endpoints {
		if u, err := url.Parse(e); err != nil || u.Hostname() == "" || strings.TrimSuffix(e, "/") != "https://"+u.Host {
			return nil, wire.Invalid("Endpoints", "each must be https://HOST:PORT")
		}
	}
	r.Ca, err = extractCertificates(c.param("CA"))
	return r, err
}

// extractCertificates re-encodes the certificates in a PEM text, so that nothing else in the text is stored. A PEM
// block that is not a certificate is an error.
func extractCertificates(text string) (string, error) {
	var all []byte
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return "", wire.Invalid("CA", "it holds something else than certificates")
		}
		all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes})...)
	}
	if text != "" && all == nil {
		return "", wire.Invalid("CA", "it holds no PEM certificate")
	}
	return string(all), nil
}

func handleUntrustRegion(ctx context.Context, c *Call) error {
	body := &storepb.UntrustRegion{Id: c.param("Region")}
	_, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_UntrustRegion{UntrustRegion: body}}, writeSubject{})
	return err
}

func handleListTrustedRegions(ctx context.Context, c *Call) error {
	return c.read(ctx, func(v *store.View) error {
		trusted, err := v.TrustedRegions()
		if err != nil {
			return err
		}
		c.Response.List("Regions", "Region")
		for _, r := range trusted {
			c.Response.Item()
			c.Response.Text("RegionId", r.Id)
			c.Response.Text("Fingerprint", "sha256:"+hex.EncodeToString(r.TransportKey))
			c.Response.Text("Endpoints", strings.Join(r.Endpoints, ","))
			c.Response.Text("CA", r.Ca)
			c.Response.EndItem()
		}
		c.Response.EndList()
		peers := c.service.peers.Load()
		c.Response.List("Peers", "RegionId")
		for _, id := range peers.Regions {
			c.Response.ItemText(id)
		}
		c.Response.EndList()
		c.Response.Bool("ExportToAny", peers.ExportToAny)
		return nil
	})
}
