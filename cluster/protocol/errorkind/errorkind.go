// Package errorkind gives each error code of the API its HTTP status and its message.
package errorkind

import (
	"net/http"

	"meridian/cluster/protocol"
)

// Kind holds the HTTP status and the texts of an error code.
type Kind struct {
	Status    int    // HTTP status
	Message   string // a template; each {name} stands for an argument
	Recommend string // advice for the caller, or empty
}

// ByCode lists every error that the API returns. The messages differ from Alibaba Cloud's, because clients rely on
// the code.
var ByCode = map[string]Kind{
	protocol.CodeUnsupportedHTTPMethod: {
		Status:  http.StatusForbidden,
		Message: "HTTP method {method} is not supported; use GET or POST.",
	},
	protocol.CodeParseRequestParameterException: {
		Status:  http.StatusBadRequest,
		Message: "The request cannot be parsed: {reason}.",
	},
	protocol.CodeMissingParameter: {
		Status:  http.StatusBadRequest,
		Message: "Required parameter {name} is missing.",
	},
	protocol.CodeIllegalTimestamp: {
		Status:  http.StatusBadRequest,
		Message: "Required parameter Timestamp (or x-acs-date) is missing.",
	},
	protocol.CodeIncompleteSignature: {
		Status:  http.StatusBadRequest,
		Message: "The signature is missing or incomplete: {reason}.",
	},
	protocol.CodeInvalidSignatureMethod: {
		Status:    http.StatusBadRequest,
		Message:   "Signature method {value} is not supported; supported methods: {served}.",
		Recommend: "Sign with ACS3-HMAC-SHA256 (V3), or with HMAC-SHA256 (V1) if the access key allows it.",
	},
	protocol.CodeInvalidAccessKeyIdNotFound: {
		Status:    http.StatusNotFound,
		Message:   "There is no access key {id}.",
		Recommend: "Check AccessKeyId and the endpoint.",
	},
	protocol.CodeForbiddenAccessKey: {
		Status:  http.StatusForbidden,
		Message: "Access key {id} is not active.",
	},
	protocol.CodeSignatureDoesNotMatch: {
		Status: http.StatusBadRequest,
		// The classic SDKs replace this message, which can contain a plaintext, if they find their own string to sign
		// in it. Java looks after "string to sign is:" and Python after the first colon, so no colon may come earlier.
		Message:   "The signature does not match the request. Check the secret. server string to sign is:{string to sign}",
		Recommend: "Compare the string that you signed with the one in the message.",
	},
	protocol.CodeInvalidTimeStampFormat: {
		Status:    http.StatusBadRequest,
		Message:   "{name} must have the format 2006-01-02T15:04:05Z.",
		Recommend: "Use UTC, with a trailing Z.",
	},
	protocol.CodeInvalidTimeStampExpired: {
		Status:    http.StatusBadRequest,
		Message:   "{name} differs by more than 15 minutes from the clock of this node ({now}).",
		Recommend: "Correct the client's clock, for example with NTP. The access key is not the cause.",
	},
	protocol.CodeSignatureNonceUsed: {
		Status: http.StatusBadRequest,
		Message: "SignatureNonce {nonce} was already used with this access key. Send a new nonce with every request, " +
			"including retries.",
		Recommend: "Send a new SignatureNonce with every request, including retries.",
	},
	protocol.CodeInvalidSecurityToken: {
		Status:  http.StatusBadRequest,
		Message: "The security token is not that of a session of this access key.",
		Recommend: "Send the security token of a session together with that session's access key, and none with " +
			"any other access key.",
	},
	protocol.CodeInvalidSecurityTokenExpired: {
		Status:    http.StatusBadRequest,
		Message:   "The session has expired or was revoked.",
		Recommend: "Exchange the workload's token for a new session.",
	},
	protocol.CodeOIDCTokenInvalid: {
		Status:  http.StatusBadRequest,
		Message: "The workload's token is invalid: {reason}.",
	},
	protocol.CodeOIDCTokenExpired: {
		Status:    http.StatusBadRequest,
		Message:   "The workload's token has expired.",
		Recommend: "Read the token again, or request a new one from its issuer.",
	},
	protocol.CodeExchangeDenied: {
		Status:  http.StatusForbidden,
		Message: "The token does not give access to user {name}.",
	},
	protocol.CodeInvalidActionNotFound: {
		Status:  http.StatusNotFound,
		Message: "There is no action {action} in API version {version}.",
	},
	protocol.CodeInvalidVersion: {
		Status:  http.StatusBadRequest,
		Message: "API version {version} is not supported; supported versions: {known}.",
	},
	protocol.CodeInvalidParameterFormat: {
		Status:  http.StatusBadRequest,
		Message: "Format must be JSON or XML.",
	},
	protocol.CodeInvalidParameter: {
		Status:  http.StatusBadRequest,
		Message: "The value of {name} is not allowed: {reason}.",
	},
	protocol.CodeInvalidParameterWrongRegion: {
		Status:  http.StatusBadRequest,
		Message: "{name} belongs to region {other}; this is {own}.",
	},
	protocol.CodeForbiddenNoPermission: {
		Status:  http.StatusForbidden,
		Message: "{principal} is not authorized to perform {action} on {resource}.",
	},
	protocol.CodeForbiddenKeyNotFound: {
		Status:  http.StatusNotFound,
		Message: "There is no key {id} in region {region}.",
	},
	protocol.CodeForbiddenAliasNotFound: {
		Status:  http.StatusNotFound,
		Message: "There is no alias {name} in region {region}.",
	},
	protocol.CodeForbiddenKeyVersionNotFound: {
		Status:  http.StatusNotFound,
		Message: "Key {id} has no version {version}.",
	},
	protocol.CodeForbiddenResourceNotFound: {
		Status:  http.StatusNotFound,
		Message: "There is no {kind} {name}.",
	},
	protocol.CodeAliasAlreadyExists: {
		Status:  http.StatusBadRequest,
		Message: "Alias {name} already exists in region {region}.",
	},
	protocol.CodeRejectedDisabled: {
		Status:    http.StatusConflict,
		Message:   "Key {id} is Disabled.",
		Recommend: "Call EnableKey to use the key again.",
	},
	protocol.CodeRejectedPendingDeletion: {
		Status:    http.StatusConflict,
		Message:   "Key {id} is pending deletion.",
		Recommend: "Call CancelKeyDeletion to use the key again.",
	},
	protocol.CodeRejectedPendingImport: {
		Status:    http.StatusConflict,
		Message:   "Key {id} has no key material; import it.",
		Recommend: "Call GetParametersForImport and ImportKeyMaterial to import key material.",
	},
	protocol.CodeRejectedStateModifiedFailed: {
		Status:  http.StatusConflict,
		Message: "Key {id} is {state}; {action} is not allowed in this state.",
	},
	protocol.CodeRejectedDeletionProtection: {
		Status:    http.StatusConflict,
		Message:   "Key {id} has deletion protection enabled.",
		Recommend: "Disable it with SetDeletionProtection first.",
	},
	protocol.CodeRejectedReplication: {
		Status:  http.StatusConflict,
		Message: "Rejected: {reason}.",
	},
	protocol.CodeRejectedReplicationPending: {
		Status:    http.StatusConflict,
		Message:   "Not finished: {reason}.",
		Recommend: "The region's leader keeps trying. Repeat the call to see whether it has succeeded.",
	},
	protocol.CodeRejectedUnsupportedOperation: {
		Status:  http.StatusBadRequest,
		Message: "{action} is not possible with this key: {reason}.",
	},
	protocol.CodeUnsupportedOperation: {
		Status:  http.StatusBadRequest,
		Message: "{action} is not possible here: {reason}.",
	},
	protocol.CodeRejectedLimitExceeded: {
		Status:  http.StatusBadRequest,
		Message: "The limit of {limit} {things} has been reached.",
	},
	protocol.CodeRejectedResourceExist: {
		Status:  http.StatusConflict,
		Message: "{kind} {name} already exists.",
	},
	protocol.CodeRejectedResourceInDeleteWindow: {
		Status:  http.StatusConflict,
		Message: "Secret {name} is pending deletion.",
	},
	protocol.CodeUnsupportedAlias: {
		Status:    http.StatusBadRequest,
		Message:   "{action} takes a key id or key ARN, not an alias.",
		Recommend: "Call DescribeKey to get the key id for an alias.",
	},
	protocol.CodeUnsupportedOrigin: {
		Status:  http.StatusBadRequest,
		Message: "Key {id} has origin {origin}; {action} is not supported for this origin.",
	},
	protocol.CodeUnsupportedProtectionLevel: {
		Status:  http.StatusBadRequest,
		Message: "ProtectionLevel {value} is not supported; use SOFTWARE.",
	},
	protocol.CodeInvalidImportToken: {
		Status:  http.StatusBadRequest,
		Message: "The import token is unknown, was already used, or belongs to another key.",
	},
	protocol.CodeExpiredImportToken: {
		Status:  http.StatusBadRequest,
		Message: "The import token expired at {time}.",
	},
	protocol.CodeInvalidKeyMaterial: {
		Status:  http.StatusBadRequest,
		Message: "The key material is not usable: {reason}.",
	},
	protocol.CodeMalformedPolicyDocument: {
		Status:  http.StatusBadRequest,
		Message: "The policy is invalid: {reason}.",
	},
	protocol.CodeForbiddenOpened: {
		Status:  http.StatusBadRequest,
		Message: "The service is already enabled.",
	},
	protocol.CodeDryRunOperationError: {
		Status:  http.StatusPreconditionFailed,
		Message: "The call would have succeeded (DryRun).",
	},
	protocol.CodeValidationError: {
		Status:  http.StatusBadRequest,
		Message: "A parameter is invalid: {reason} (DryRun).",
	},
	protocol.CodeAccessDeniedError: {
		Status:  http.StatusForbidden,
		Message: "{principal} is not authorized to perform {action} (DryRun).",
	},
	protocol.CodeRejectedThrottling: {
		Status:    http.StatusTooManyRequests,
		Message:   "Too many requests: {limit}. Try again after {seconds} s.",
		Recommend: "Retry after the time given in Retry-After.",
	},
	protocol.CodeServiceUnavailableTemporary: {
		Status:    http.StatusServiceUnavailable,
		Message:   "This node is temporarily unavailable: {reason}.",
		Recommend: "Try another node, or retry after the time given in Retry-After.",
	},
	protocol.CodeInternalFailure: {
		Status:  http.StatusInternalServerError,
		Message: "An internal error occurred; search the node's log for {request id}.",
	},
	protocol.CodeForbiddenExportNotAllowed: {
		Status:  http.StatusForbidden,
		Message: "Export to this public key is not allowed: it does not belong to a pinned peer region.",
	},

	protocol.CodeNoPermission: {
		Status:  http.StatusForbidden,
		Message: "{principal} is not authorized to perform {action} on {resource}.",
	},
	protocol.CodeEntityNotExistUser: {
		Status:  http.StatusNotFound,
		Message: "There is no user {name}.",
	},
	protocol.CodeEntityNotExistUserLoginProfile: {
		Status:  http.StatusNotFound,
		Message: "User {name} has no login profile.",
	},
	protocol.CodeEntityNotExistUserMFADevice: {
		Status:  http.StatusNotFound,
		Message: "User {name} has no MFA device.",
	},
	protocol.CodeEntityNotExistUserTrust: {
		Status:  http.StatusNotFound,
		Message: "User {name} has no {trust}.",
	},
	protocol.CodeEntityNotExistIssuer: {
		Status:  http.StatusNotFound,
		Message: "There is no issuer {name}.",
	},
	protocol.CodeEntityAlreadyExistsIssuer: {
		Status:  http.StatusConflict,
		Message: "Issuer {name} already exists.",
	},
	protocol.CodeEntityNotExistUserAccessKey: {
		Status:  http.StatusNotFound,
		Message: "User {name} has no access key {id}.",
	},
	protocol.CodeEntityNotExistUserPolicy: {
		Status:  http.StatusNotFound,
		Message: "Policy {policy} is not attached to user {name}.",
	},
	protocol.CodeEntityNotExistPolicy: {
		Status:  http.StatusNotFound,
		Message: "There is no {type} policy {name}.",
	},
	protocol.CodeEntityNotExistPolicyVersion: {
		Status:  http.StatusNotFound,
		Message: "Policy {name} has no version {version}.",
	},
	protocol.CodeEntityAlreadyExistsUser: {
		Status:  http.StatusConflict,
		Message: "User {name} already exists.",
	},
	protocol.CodeEntityAlreadyExistsPolicy: {
		Status:  http.StatusConflict,
		Message: "Policy {name} already exists.",
	},
	protocol.CodeEntityAlreadyExistsUserPolicy: {
		Status:  http.StatusConflict,
		Message: "Policy {policy} is already attached to user {name}.",
	},
	protocol.CodeDeleteConflictUserAccessKey: {
		Status:  http.StatusConflict,
		Message: "User {name} still has access keys.",
	},
	protocol.CodeDeleteConflictUserPolicy: {
		Status:  http.StatusConflict,
		Message: "User {name} still has policies.",
	},
	protocol.CodeDeleteConflictPolicyUser: {
		Status:  http.StatusConflict,
		Message: "Policy {name} is still attached to users.",
	},
	protocol.CodeDeleteConflictPolicyVersion: {
		Status:  http.StatusConflict,
		Message: "Policy {name} still has other versions.",
	},
	protocol.CodeDeleteConflictPolicyVersionDefault: {
		Status:  http.StatusConflict,
		Message: "Version {version} is the default version.",
	},
	protocol.CodeLimitExceededUser: {
		Status:  http.StatusConflict,
		Message: "The limit of {limit} users has been reached.",
	},
	protocol.CodeLimitExceededUserAccessKey: {
		Status:  http.StatusConflict,
		Message: "The limit of {limit} access keys per user has been reached.",
	},
	protocol.CodeLimitExceededUserPolicy: {
		Status:  http.StatusConflict,
		Message: "The limit of {limit} policies per user has been reached.",
	},
	protocol.CodeLimitExceededPolicy: {
		Status:  http.StatusConflict,
		Message: "The limit of {limit} policies has been reached.",
	},
	protocol.CodeLimitExceededPolicyVersion: {
		Status:  http.StatusConflict,
		Message: "The limit of {limit} versions per policy has been reached.",
	},
	protocol.CodeInvalidParameterUserNameInvalidChars: {
		Status:  http.StatusBadRequest,
		Message: "UserName has a character that is not allowed.",
	},
	protocol.CodeInvalidParameterUserNameLength: {
		Status:  http.StatusBadRequest,
		Message: "UserName must have 1 to 64 characters.",
	},
	protocol.CodeInvalidParameterNewUserNameInvalidChars: {
		Status:  http.StatusBadRequest,
		Message: "NewUserName has a character that is not allowed.",
	},
	protocol.CodeInvalidParameterNewUserNameLength: {
		Status:  http.StatusBadRequest,
		Message: "NewUserName must have 1 to 64 characters.",
	},
	protocol.CodeInvalidParameterPolicyNameInvalidChars: {
		Status:  http.StatusBadRequest,
		Message: "PolicyName has a character that is not allowed.",
	},
	protocol.CodeInvalidParameterPolicyNameLength: {
		Status:  http.StatusBadRequest,
		Message: "PolicyName must have 1 to 128 characters.",
	},
	protocol.CodeInvalidParameterPolicyType: {
		Status:  http.StatusBadRequest,
		Message: "PolicyType must be System or Custom.",
	},
	protocol.CodeInvalidParameterPolicyDocumentLength: {
		Status:  http.StatusBadRequest,
		Message: "PolicyDocument is longer than 6144 bytes.",
	},
	protocol.CodeInvalidParameterDescriptionLength: {
		Status:  http.StatusBadRequest,
		Message: "Description is too long.",
	},
}
