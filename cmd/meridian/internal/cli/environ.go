package cli

import (
	"context"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/devregion"
)

const (
	// caVariable holds an authority as Base64 of PEM: one line, which needs no file beside it.
	caVariable = "MERIDIAN_CA"
	// maxCAVariable keeps that line within what docker's --env-file reads, 64 KiB.
	maxCAVariable = 32 << 10
)

// Environ is the environment by which clients reach a region: ours, the official command line and SDKs, Terraform,
// the seal of OpenBao and Vault, and programs in Go, C and Node.js.
func Environ(r *ReadyRegion) []string {
	endpoint := strings.TrimPrefix(strings.TrimPrefix(r.Endpoints[0], "https://"), "http://")
	environ := []string{
		"ALIBABA_CLOUD_ACCESS_KEY_ID=" + r.AccessKeyID,
		"ALIBABA_CLOUD_ACCESS_KEY_SECRET=" + r.AccessKeySecret,
		"ALIBABA_CLOUD_REGION_ID=" + r.ID,
		"ALIBABA_CLOUD_ENDPOINT=" + endpoint,
		"ALIBABA_CLOUD_IGNORE_PROFILE=TRUE",
		"ALIBABA_CLOUD_REGION=" + r.ID,
		"ALIBABA_CLOUD_ACCOUNT_ID=" + r.Account,
		"ALIBABA_CLOUD_ACCOUNT_TYPE=Domestic", // else Terraform asks the public cloud
		"ALICLOUD_REGION=" + r.ID,
		"ALICLOUD_DOMAIN=" + endpoint,
		"ALICLOUD_ACCESS_KEY=" + r.AccessKeyID,
		"ALICLOUD_SECRET_KEY=" + r.AccessKeySecret,
		"MERIDIAN_ENDPOINT=" + strings.Join(r.Endpoints, ","),
	}
	switch {
	case r.CA != "" && len(r.CA) <= maxCAVariable:
		environ = append(environ, caVariable+"="+base64.StdEncoding.EncodeToString([]byte(r.CA)))
	case r.CAFile != "":
		environ = append(environ, "MERIDIAN_CA_FILE="+r.CAFile)
	}
	if r.CAFile == "" {
		return environ
	}
	environ = append(environ, "NODE_EXTRA_CA_CERTS="+r.CAFile)
	trust := devregion.TrustFile(r.CAFile)
	if _, err := os.Stat(trust); err == nil {
		environ = append(environ, "SSL_CERT_FILE="+trust)
	}
	return environ
}

// readCAVariable trusts the authority that Environ has put into the environment.
func (t *Target) readCAVariable() (err error) {
	text := firstEnv(caVariable)
	if text == "" {
		return nil
	}
	t.caText, err = base64.StdEncoding.DecodeString(text)
	if err != nil || len(certificates(t.caText)) == 0 {
		return UsageError("%s: want the Base64 of a PEM certificate; a file is named by MERIDIAN_CA_FILE", caVariable)
	}
	t.CA = t.caText
	return nil
}

// Account asks for the ids of account and region, which takes no permission.
func (s *Session) Account(ctx context.Context) (account, region string, err error) {
	var caller struct{ AccountId string }
	resp, err := s.callVersion(ctx, client.STSVersion, protocol.ActionGetCallerIdentity, nil, &caller)
	return caller.AccountId, resp.Region, err
}

// Whereabouts is the region as another host would call it, without an access key.
func (s *Session) Whereabouts(ctx context.Context) (*ReadyRegion, error) {
	account, region, err := s.Account(ctx)
	if err != nil {
		return nil, err
	}
	t := s.Target
	r := &ReadyRegion{ID: region, Account: account, Endpoints: t.Endpoints}
	if t.OnHost() { // which is one node of several
		if all, err := s.currentEndpoints(ctx); err == nil {
			r.Endpoints = all
		} else if !Forbidden(err) {
			return nil, err
		}
	}
	r.CA, err = t.authority()
	if err == nil && t.caFile != "" {
		r.CAFile, err = filepath.Abs(t.caFile)
	}
	return r, err
}
