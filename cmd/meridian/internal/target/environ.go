package target

import (
	"encoding/base64"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/kms"
)

const (
	// caVariable holds a CA's PEM in Base64. That is a single line, so an environment file needs no separate CA file.
	caVariable = "MERIDIAN_CA"
	// maxCAVariableBytes keeps that line below the 64 KiB that Docker's --env-file accepts.
	maxCAVariableBytes = 32 << 10
)

// Environ returns the environment variables with which clients reach a region: meridian, Alibaba Cloud's CLI and SDKs,
// Terraform, the auto-unseal of OpenBao and Vault, and programs in Go, C, Python and Node.js. They include the access
// key's secret. r.Endpoints must not be empty. An empty value clears a variable of earlier settings.
func Environ(r *ReadyRegion) []string {
	return slices.Concat(
		[]string{"ALIBABA_CLOUD_ACCESS_KEY_ID=" + r.AccessKeyID, "ALIBABA_CLOUD_ACCESS_KEY_SECRET=" + r.AccessKeySecret},
		[]string{"ALICLOUD_ACCESS_KEY=" + r.AccessKeyID, "ALICLOUD_SECRET_KEY=" + r.AccessKeySecret},
		EnvironWithoutKey(r),
	)
}

// EnvironWithoutKey is like Environ without the access key, which it does not clear either.
func EnvironWithoutKey(r *ReadyRegion) []string {
	return withCleared(append(unsealEnviron(r), regionEnviron(r)...), targetVariables, sessionVariables)
}

// unsealEnviron returns the variables with which the auto-unseal of OpenBao and Vault finds a region.
func unsealEnviron(r *ReadyRegion) []string {
	return []string{"ALICLOUD_REGION=" + r.ID, "ALICLOUD_DOMAIN=" + r.sdkHost()}
}

// SDKEndpoint returns the region's first endpoint, with r.HostName as its host if that is set.
func (r *ReadyRegion) SDKEndpoint() string {
	u, err := url.Parse(r.Endpoints[0])
	if err != nil || r.HostName == "" {
		return r.Endpoints[0]
	}
	u.Host = strings.TrimSuffix(net.JoinHostPort(r.HostName, u.Port()), ":")
	return u.String()
}

// sdkHost returns SDKEndpoint without its scheme.
func (r *ReadyRegion) sdkHost() string {
	return strings.TrimPrefix(strings.TrimPrefix(r.SDKEndpoint(), "https://"), "http://")
}

// UseHostName sets r.HostName for a user. A user that may be local must not get the shared name, which can lead to the
// partner. Unless the user gets that name, an endpoint that already has one of the region's names stays.
func (r *ReadyRegion) UseHostName(names kms.RegionNames, mayBeLocal bool) {
	shared := names.Partner.SharedName
	if shared != "" && !mayBeLocal {
		r.HostName = shared
		r.IsHostNameShared = true
		return
	}
	if shared == "" && mayBeLocal && names.Partner.RegionID != "" { // any of the names may be shared
		return
	}
	u, err := url.Parse(r.Endpoints[0])
	i := slices.IndexFunc(names.HostNames, func(name string) bool { return name != shared })
	if err == nil && i >= 0 && !slices.Contains(names.HostNames, u.Hostname()) {
		r.HostName = names.HostNames[i]
	}
}

// regionEnviron returns the variables of Environ that do not depend on the kind of credentials.
func regionEnviron(r *ReadyRegion) []string {
	environ := []string{
		"ALIBABA_CLOUD_REGION_ID=" + r.ID,
		"ALIBABA_CLOUD_ENDPOINT=" + r.sdkHost(),
		"ALIBABA_CLOUD_IGNORE_PROFILE=TRUE",
		"ALIBABA_CLOUD_REGION=" + r.ID,
		"ALIBABA_CLOUD_ACCOUNT_ID=" + r.Account,
		"ALIBABA_CLOUD_ACCOUNT_TYPE=Domestic", // otherwise Terraform queries the public cloud
	}
	environ = append(environ, targetEnviron(r)...)
	if !r.hasCompleteCAFile() {
		return environ
	}
	environ = append(environ, "NODE_EXTRA_CA_CERTS="+r.CAFile)
	bundle := r.CAFile
	trust := TrustFile(r.CAFile)
	if _, err := os.Stat(trust); err == nil {
		bundle = trust
		// This variable replaces the CAs of almost every program, so it never names a file without the system's CAs.
		environ = append(environ, "SSL_CERT_FILE="+trust)
	}
	return append(environ, "ALIBABA_CLOUD_CA_BUNDLE="+bundle) // the only variable that the classic Python SDK reads
}

// targetEnviron returns the variables with which Meridian's own clients find a region.
func targetEnviron(r *ReadyRegion) []string {
	environ := []string{"MERIDIAN_ENDPOINT=" + strings.Join(r.Endpoints, ",")}
	if r.Partner != nil {
		environ = append(environ,
			protocol.EnvPair+"="+r.ID+","+r.Partner.ID,
			protocol.EnvPartnerEndpoint+"="+strings.Join(r.Partner.Endpoints, ","),
		)
	}
	return append(environ, caEnviron(r)...)
}

// hasCompleteCAFile reports whether the region has a CA file that may be named to SDKs. A file without the partner's CA
// would work until the day on which the region is lost.
func (r *ReadyRegion) hasCompleteCAFile() bool {
	return r.CAFile != "" && (r.Partner == nil || JoinCAs(r.CA, r.Partner.CA) == r.CA)
}

// caEnviron returns the variable that carries a region's CA and that of its partner, or else names the region's CA
// file. It returns nil without a CA.
func caEnviron(r *ReadyRegion) []string {
	ca := r.CA
	if r.Partner != nil {
		ca = JoinCAs(ca, r.Partner.CA)
	}
	switch {
	case ca != "" && len(ca) <= maxCAVariableBytes:
		return []string{caVariable + "=" + base64.StdEncoding.EncodeToString([]byte(ca))}
	case r.hasCompleteCAFile():
		return []string{"MERIDIAN_CA_FILE=" + r.CAFile}
	case r.CAFile != "":
		return append(caEnviron(&ReadyRegion{CA: r.Partner.CA}), "MERIDIAN_CA_FILE="+r.CAFile)
	}
	return nil
}

// readCAVariable trusts the CA in caVariable, if that is set.
func (t *Target) readCAVariable() (err error) {
	text := firstEnv(caVariable)
	if text == "" {
		return nil
	}
	t.caText, err = base64.StdEncoding.DecodeString(text)
	if err != nil || len(config.PEMCertificates(t.caText)) == 0 {
		return clierr.UsageError(
			"%s: expected a Base64-encoded PEM certificate; to use a file, set MERIDIAN_CA_FILE", caVariable)
	}
	t.CA = t.caText
	return nil
}
