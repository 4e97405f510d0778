package cli

import (
	"cmp"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
)

// These match the variables from which meridian, the SDKs or their tools take credentials, or a part of them.
var (
	credentialVariablePattern = regexp.MustCompile(`^(ALIBABA_?CLOUD|ALICLOUD)_` +
		`(ACCESS_KEY(_ID|_SECRET)?|SECRET_KEY|SECURITY_TOKEN|ROLE_ARN|OIDC_TOKEN_FILE|PROFILE|CREDENTIALS_(FILE|URI))$`)
	awsCredentialVariablePattern = regexp.MustCompile(`^AWS_` +
		`(ACCESS_KEY(_ID)?|SECRET_(ACCESS_)?KEY|(SESSION|SECURITY)_TOKEN|ROLE_ARN|WEB_IDENTITY_TOKEN_FILE|PROFILE)$`)
)

// warnOfHostCaller names the user and the region of a call from a node's host, if the environment suggests others. It
// reports whether that is so, and gives each warning only once. Only a command's final targets need it: a lookup of
// endpoints as root does not change who acts.
func (f *ClientFlags) warnOfHostCaller(t *Target, warn func(error)) bool {
	unused := t.unusedCredentialVariables()
	if len(unused) == 0 && t.replacedRegion == "" {
		return false
	}
	caller := t.callerOnHost()
	if caller == "" {
		return false
	}
	text := "calling as " + caller
	if len(unused) > 0 {
		text += ", not with the credentials in " + strings.Join(unused, ", ")
	}
	if t.replacedRegion != "" {
		text += "; the settings in the environment are for region " + t.replacedRegion
	}
	if !slices.Contains(f.warnings, text) {
		f.warnings = append(f.warnings, text)
		warn(errors.New(text))
	}
	return true
}

// unusedCredentialVariables returns the sorted names of the variables with other credentials than the target's.
// Credentials that are meant for AWS itself do not count.
func (t *Target) unusedCredentialVariables() (names []string) {
	awsID := Getenv("AWS_ACCESS_KEY_ID")
	isMeridianKey := strings.HasPrefix(awsID, userKeyPrefix) || strings.HasPrefix(awsID, protocol.SessionKeyPrefix)
	countsAWS := isMeridianKey || Getenv("AWS_ENDPOINT_URL_KMS") != ""
	used := []string{"", t.AccessKeyID, string(t.Secret), strings.TrimPrefix(t.KeySource, "profile ")}
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		isAWS := countsAWS && awsCredentialVariablePattern.MatchString(name)
		if (isAWS || credentialVariablePattern.MatchString(name)) && !slices.Contains(used, Getenv(name)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// callerOnHost describes the target's user and region. It returns "" if the target has nothing to do with this host's
// node, or if a flag, a file, or a session or token in the environment has chosen the user.
func (t *Target) callerOnHost() string {
	if t.hostCaller != "" || t.isKeyNamed || t.File != nil {
		return t.hostCaller
	}
	region := t.ID()
	if !cmp.Or(t.home, t).IsHostNode() {
		h := t.hostOfEndpoints()
		if h == nil {
			return ""
		}
		region = cmp.Or(region, h.Region.ID)
	}
	switch {
	case t.Login != nil:
		return "user " + t.Login.User + " of region " + region
	case t.AccessKeyID != "":
		return "the user of access key " + t.AccessKeyID + " of region " + region
	}
	return ""
}
