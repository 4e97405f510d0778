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
	region, err := c.regionToTrust()
	if err != nil {
		return err
	}
	if c.dryRun() {
		return c.read(ctx, func(v *store.View) error { return wouldTrust(v, region.Id) })
	}
	body := &storepb.TrustRegion{Region: region, Limit: maxTrustedRegions}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_TrustRegion{TrustRegion: body}}, subject{})
	return err
}

// wouldTrust is the answer of a dry run.
func wouldTrust(v *store.View, id string) error {
	if own, _ := v.Region(); own.FeatureLevel < store.TrustLevel {
		return &cluster.LevelError{Needed: store.TrustLevel, Levels: cluster.Levels{Region: own.FeatureLevel}}
	}
	trusted, err := v.TrustedRegions()
	if err != nil {
		return err
	}
	if len(trusted) >= maxTrustedRegions && !slices.ContainsFunc(trusted, func(r *storepb.TrustedRegion) bool { return r.Id == id }) {
		return wire.NewError(protocol.CodeRejectedLimitExceeded, maxTrustedRegions, "trusted regions")
	}
	return errDryRun()
}

func (c *Call) regionToTrust() (*storepb.TrustedRegion, error) {
	digits, named := strings.CutPrefix(c.value("Fingerprint"), "sha256:")
	hash, err := hex.DecodeString(digits)
	r := &storepb.TrustedRegion{Id: c.value("Region"), TransportKey: hash, Endpoints: strings.Split(c.value("Endpoints"), ",")}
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
	r.Ca, err = onlyCertificates(c.value("CA"))
	return r, err
}

// onlyCertificates writes PEM anew, so that nothing gets into the state that lay beside the certificates.
func onlyCertificates(text string) (string, error) {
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
	body := &storepb.UntrustRegion{Id: c.value("Region")}
	_, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_UntrustRegion{UntrustRegion: body}}, subject{})
	return err
}

func handleListTrustedRegions(ctx context.Context, c *Call) error {
	return c.read(ctx, func(v *store.View) error {
		trusted, err := v.TrustedRegions()
		if err != nil {
			return err
		}
		c.Answer.List("Regions", "Region")
		for _, r := range trusted {
			c.Answer.Item()
			c.Answer.Text("RegionId", r.Id)
			c.Answer.Text("Fingerprint", "sha256:"+hex.EncodeToString(r.TransportKey))
			c.Answer.Text("Endpoints", strings.Join(r.Endpoints, ","))
			c.Answer.Text("CA", r.Ca)
			c.Answer.EndItem()
		}
		c.Answer.EndList()
		peers := c.service.peers.Load()
		c.Answer.List("Peers", "RegionId")
		for _, id := range peers.Regions {
			c.Answer.ItemText(id)
		}
		c.Answer.EndList()
		c.Answer.Bool("ExportToAny", peers.ExportToAny)
		return nil
	})
}
