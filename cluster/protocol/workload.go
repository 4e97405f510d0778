package protocol

import (
	"strings"
	"time"
)

// The AWS STS API, as far as Meridian serves it.
const (
	AWSSTSVersion = "2011-06-15"
	// OperationAssumeRoleWithWebIdentity is the name of ActionAssumeRoleWithOIDC in that API.
	OperationAssumeRoleWithWebIdentity = "AssumeRoleWithWebIdentity"
)

// SessionKeyPrefix starts the access key id of a session.
const SessionKeyPrefix = "STS."

// The variables with which Alibaba Cloud's libraries and Meridian's clients exchange a token for a session.
const (
	EnvRoleARN     = "ALIBABA_CLOUD_ROLE_ARN"
	EnvProviderARN = "ALIBABA_CLOUD_OIDC_PROVIDER_ARN"
	EnvTokenFile   = "ALIBABA_CLOUD_OIDC_TOKEN_FILE"
	EnvSessionName = "ALIBABA_CLOUD_ROLE_SESSION_NAME"
)

// EnvSecurityToken accompanies the access key of a session in the environment.
const EnvSecurityToken = "ALIBABA_CLOUD_SECURITY_TOKEN"

// The grants that root can give to the sessions of a user.
const (
	// GrantOperate gives the permissions of [IsOperatorPermission], and the other reads of a takeover.
	GrantOperate = "operate"
	// GrantAdminister lets sessions create the access keys and trusts that the user's policies allow.
	GrantAdminister = "administer"
)

// PermissionForceRotation is needed for the parameter Force of CreateKeyVersion. No policy can grant it.
const PermissionForceRotation = "meridian:ForceRotation"

// IsOperatorPermission reports whether GrantOperate gives a permission that only root has otherwise. A takeover lists
// the deleted keys, in order to warn of them.
func IsOperatorPermission(name string) bool {
	switch name {
	case PermissionForceRotation, "meridian:TakeOverRegion", "meridian:HandOverRegion", "meridian:ListDeletedKeys":
		return true
	}
	return false
}

// RoleARN returns the ARN by which a workload names a user.
func RoleARN(account, user string) string { return "acs:ram::" + account + ":role/" + user }

// AWSRoleARN is like RoleARN for clients of the AWS API.
func AWSRoleARN(account, user string) string {
	return "arn:aws:iam::" + AWSAccount(account) + ":role/" + user
}

// ProviderARN returns the ARN by which a workload names an issuer.
func ProviderARN(account, issuer string) string {
	return "acs:ram::" + account + ":oidc-provider/" + issuer
}

// ParseRoleARN returns the user that RoleARN or AWSRoleARN names. It accepts any account, because the regions of a pair
// may have different ones.
func ParseRoleARN(arn string) (user string, ok bool) { return cutResourceName(arn, "role/") }

// ParseProviderARN is like ParseRoleARN for an issuer.
func ParseProviderARN(arn string) (issuer string, ok bool) {
	return cutResourceName(arn, "oidc-provider/")
}

func cutResourceName(arn, kind string) (string, bool) {
	for _, prefix := range []string{"acs:ram::", "arn:aws:iam::", "arn:aws-cn:iam::"} {
		if rest, ok := strings.CutPrefix(arn, prefix); ok {
			_, resource, _ := strings.Cut(rest, ":")
			name, ok := strings.CutPrefix(resource, kind)
			return name, ok && name != ""
		}
	}
	return "", false
}

// The values of a trust's field Status.
const (
	TrustActive = "Active"
	// TrustInactive is a trust that was removed, and is kept so that another region cannot bring it back.
	TrustInactive = "Inactive"
	// TrustWithoutIssuer is a trust whose issuer was removed, or has not arrived from the partner yet.
	TrustWithoutIssuer = "NoIssuer"
)

// IssuerProblem says why a node cannot update the keys of an issuer, or skips some of them.
type IssuerProblem struct {
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	Error string    `json:"error"`
	Since time.Time `json:"since,omitzero"`
	// OnlySkipsKeys means that the keys are current, except for the unusable ones that Error names.
	OnlySkipsKeys bool `json:"only_skips_keys,omitempty"`
}
