package wire

import (
	"net/http"

	"meridian/cluster/api/protocol"
)

// errorKind holds the HTTP status and the texts of an error code.
type errorKind struct {
	status    int    // HTTP status
	message   string // a template; NewError replaces each {name} with its next argument
	recommend string // advice for the caller, or empty
}

// errorKinds lists every error that the API returns. The messages differ from Alibaba Cloud's, because clients rely on
// the code.
var errorKinds = map[string]errorKind{
	protocol.CodeUnsupportedHTTPMethod: {
		status:  http.StatusForbidden,
		message: "HTTP method {method} is not supported; use GET or POST.",
	},
	protocol.CodeParseRequestParameterException: {
		status:  http.StatusBadRequest,
		message: "The request cannot be parsed: {reason}.",
	},
	protocol.CodeMissingParameter: {
		status:  http.StatusBadRequest,
		message: "Required parameter {name} is missing.",
	},
	protocol.CodeIllegalTimestamp: {
		status:  http.StatusBadRequest,
		message: "Required parameter Timestamp (or x-acs-date) is missing.",
	},
	protocol.CodeIncompleteSignature: {
		status:  http.StatusBadRequest,
		message: "The signature is missing or incomplete: {reason}.",
	},
	protocol.CodeInvalidSignatureMethod: {
		status:    http.StatusBadRequest,
		message:   "Signature method {value} is not supported; supported methods: {served}.",
		recommend: "Sign with ACS3-HMAC-SHA256 (V3), or with HMAC-SHA256 (V1) if the access key allows it.",
	},
	protocol.CodeInvalidAccessKeyIdNotFound: {
		status:    http.StatusNotFound,
		message:   "There is no access key {id}.",
		recommend: "Check AccessKeyId and the endpoint.",
	},
	protocol.CodeForbiddenAccessKey: {
		status:  http.StatusForbidden,
		message: "Access key {id} is not active.",
	},
	protocol.CodeSignatureDoesNotMatch: {
		status: http.StatusBadRequest,
		// The classic SDKs replace this message, which can contain a plaintext, if they find their own string to sign
		// in it. Java looks after "string to sign is:" and Python after the first colon, so no colon may come earlier.
		message:   "The signature does not match the request. Check the secret. server string to sign is:{string to sign}",
		recommend: "Compare the string that you signed with the one in the message.",
	},
	protocol.CodeInvalidTimeStampFormat: {
		status:    http.StatusBadRequest,
		message:   "{name} must have the format 2006-01-02T15:04:05Z.",
		recommend: "Use UTC, with a trailing Z.",
	},
	protocol.CodeInvalidTimeStampExpired: {
		status:    http.StatusBadRequest,
		message:   "{name} differs by more than 15 minutes from the clock of this node ({now}).",
		recommend: "Correct the client's clock, for example with NTP. The access key is not the cause.",
	},
	protocol.CodeSignatureNonceUsed: {
		status: http.StatusBadRequest,
		message: "SignatureNonce {nonce} was already used with this access key. Send a new nonce with every request, " +
			"including retries.",
		recommend: "Send a new SignatureNonce with every request, including retries.",
	},
	protocol.CodeInvalidSecurityToken: {
		status:  http.StatusBadRequest,
		message: "The security token is not that of a session of this access key.",
		recommend: "Send the security token of a session together with that session's access key, and none with " +
			"any other access key.",
	},
	protocol.CodeInvalidSecurityTokenExpired: {
		status:    http.StatusBadRequest,
		message:   "The session has expired or was revoked.",
		recommend: "Exchange the workload's token for a new session.",
	},
	protocol.CodeOIDCTokenInvalid: {
		status:  http.StatusBadRequest,
		message: "The workload's token is invalid: {reason}.",
	},
	protocol.CodeOIDCTokenExpired: {
		status:    http.StatusBadRequest,
		message:   "The workload's token has expired.",
		recommend: "Read the token again, or request a new one from its issuer.",
	},
	protocol.CodeExchangeDenied: {
		status:  http.StatusForbidden,
		message: "The token does not give access to user {name}.",
	},
	protocol.CodeInvalidActionNotFound: {
		status:  http.StatusNotFound,
		message: "There is no action {action} in API version {version}.",
	},
	protocol.CodeInvalidVersion: {
		status:  http.StatusBadRequest,
		message: "API version {version} is not supported; supported versions: {known}.",
	},
	protocol.CodeInvalidParameterFormat: {
		status:  http.StatusBadRequest,
		message: "Format must be JSON or XML.",
	},
	protocol.CodeInvalidParameter: {
		status:  http.StatusBadRequest,
		message: "The value of {name} is not allowed: {reason}.",
	},
	protocol.CodeInvalidParameterWrongRegion: {
		status:  http.StatusBadRequest,
		message: "{name} belongs to region {other}; this is {own}.",
	},
	protocol.CodeForbiddenNoPermission: {
		status:  http.StatusForbidden,
		message: "{principal} is not authorized to perform {action} on {resource}.",
	},
	protocol.CodeForbiddenKeyNotFound: {
		status:  http.StatusNotFound,
		message: "There is no key {id} in region {region}.",
	},
	protocol.CodeForbiddenAliasNotFound: {
		status:  http.StatusNotFound,
		message: "There is no alias {name} in region {region}.",
	},
	protocol.CodeForbiddenKeyVersionNotFound: {
		status:  http.StatusNotFound,
		message: "Key {id} has no version {version}.",
	},
	protocol.CodeForbiddenResourceNotFound: {
		status:  http.StatusNotFound,
		message: "There is no {kind} {name}.",
	},
	protocol.CodeAliasAlreadyExists: {
		status:  http.StatusBadRequest,
		message: "Alias {name} already exists in region {region}.",
	},
	protocol.CodeRejectedDisabled: {
		status:    http.StatusConflict,
		message:   "Key {id} is Disabled.",
		recommend: "Call EnableKey to use the key again.",
	},
	protocol.CodeRejectedPendingDeletion: {
		status:    http.StatusConflict,
		message:   "Key {id} is pending deletion.",
		recommend: "Call CancelKeyDeletion to use the key again.",
	},
	protocol.CodeRejectedPendingImport: {
		status:    http.StatusConflict,
		message:   "Key {id} has no key material; import it.",
		recommend: "Call GetParametersForImport and ImportKeyMaterial to import key material.",
	},
	protocol.CodeRejectedStateModifiedFailed: {
		status:  http.StatusConflict,
		message: "Key {id} is {state}; {action} is not allowed in this state.",
	},
	protocol.CodeRejectedDeletionProtection: {
		status:    http.StatusConflict,
		message:   "Key {id} has deletion protection enabled.",
		recommend: "Disable it with SetDeletionProtection first.",
	},
	protocol.CodeRejectedReplication: {
		status:  http.StatusConflict,
		message: "Rejected: {reason}.",
	},
	protocol.CodeRejectedReplicationPending: {
		status:    http.StatusConflict,
		message:   "Not finished: {reason}.",
		recommend: "The region's leader keeps trying. Repeat the call to see whether it has succeeded.",
	},
	protocol.CodeRejectedUnsupportedOperation: {
		status:  http.StatusBadRequest,
		message: "{action} is not possible with this key: {reason}.",
	},
	protocol.CodeUnsupportedOperation: {
		status:  http.StatusBadRequest,
		message: "{action} is not possible here: {reason}.",
	},
	protocol.CodeRejectedLimitExceeded: {
		status:  http.StatusBadRequest,
		message: "The limit of {limit} {things} has been reached.",
	},
	protocol.CodeRejectedResourceExist: {
		status:  http.StatusConflict,
		message: "{kind} {name} already exists.",
	},
	protocol.CodeRejectedResourceInDeleteWindow: {
		status:  http.StatusConflict,
		message: "Secret {name} is pending deletion.",
	},
	protocol.CodeUnsupportedAlias: {
		status:    http.StatusBadRequest,
		message:   "{action} takes a key id or key ARN, not an alias.",
		recommend: "Call DescribeKey to get the key id for an alias.",
	},
	protocol.CodeUnsupportedOrigin: {
		status:  http.StatusBadRequest,
		message: "Key {id} has origin {origin}; {action} is not supported for this origin.",
	},
	protocol.CodeUnsupportedProtectionLevel: {
		status:  http.StatusBadRequest,
		message: "ProtectionLevel {value} is not supported; use SOFTWARE.",
	},
	protocol.CodeInvalidImportToken: {
		status:  http.StatusBadRequest,
		message: "The import token is unknown, was already used, or belongs to another key.",
	},
	protocol.CodeExpiredImportToken: {
		status:  http.StatusBadRequest,
		message: "The import token expired at {time}.",
	},
	protocol.CodeInvalidKeyMaterial: {
		status:  http.StatusBadRequest,
		message: "The key material is not usable: {reason}.",
	},
	protocol.CodeMalformedPolicyDocument: {
		status:  http.StatusBadRequest,
		message: "The policy is invalid: {reason}.",
	},
	protocol.CodeForbiddenOpened: {
		status:  http.StatusBadRequest,
		message: "The service is already enabled.",
	},
	protocol.CodeDryRunOperationError: {
		status:  http.StatusPreconditionFailed,
		message: "The call would have succeeded (DryRun).",
	},
	protocol.CodeValidationError: {
		status:  http.StatusBadRequest,
		message: "A parameter is invalid: {reason} (DryRun).",
	},
	protocol.CodeAccessDeniedError: {
		status:  http.StatusForbidden,
		message: "{principal} is not authorized to perform {action} (DryRun).",
	},
	protocol.CodeRejectedThrottling: {
		status:    http.StatusTooManyRequests,
		message:   "Too many requests: {limit}. Try again after {seconds} s.",
		recommend: "Retry after the time given in Retry-After.",
	},
	protocol.CodeServiceUnavailableTemporary: {
		status:    http.StatusServiceUnavailable,
		message:   "This node is temporarily unavailable: {reason}.",
		recommend: "Try another node, or retry after the time given in Retry-After.",
	},
	protocol.CodeInternalFailure: {
		status:  http.StatusInternalServerError,
		message: "An internal error occurred; search the node's log for {request id}.",
	},
	protocol.CodeForbiddenExportNotAllowed: {
		status:  http.StatusForbidden,
		message: "Export to this public key is not allowed: it does not belong to a pinned peer region.",
	},

	protocol.CodeNoPermission: {
		status:  http.StatusForbidden,
		message: "{principal} is not authorized to perform {action} on {resource}.",
	},
	protocol.CodeEntityNotExistUser: {
		status:  http.StatusNotFound,
		message: "There is no user {name}.",
	},
	protocol.CodeEntityNotExistUserLoginProfile: {
		status:  http.StatusNotFound,
		message: "User {name} has no login profile.",
	},
	protocol.CodeEntityNotExistUserMFADevice: {
		status:  http.StatusNotFound,
		message: "User {name} has no MFA device.",
	},
	protocol.CodeEntityNotExistUserTrust: {
		status:  http.StatusNotFound,
		message: "User {name} has no {trust}.",
	},
	protocol.CodeEntityNotExistIssuer: {
		status:  http.StatusNotFound,
		message: "There is no issuer {name}.",
	},
	protocol.CodeEntityAlreadyExistsIssuer: {
		status:  http.StatusConflict,
		message: "Issuer {name} already exists.",
	},
	protocol.CodeEntityNotExistUserAccessKey: {
		status:  http.StatusNotFound,
		message: "User {name} has no access key {id}.",
	},
	protocol.CodeEntityNotExistUserPolicy: {
		status:  http.StatusNotFound,
		message: "Policy {policy} is not attached to user {name}.",
	},
	protocol.CodeEntityNotExistPolicy: {
		status:  http.StatusNotFound,
		message: "There is no {type} policy {name}.",
	},
	protocol.CodeEntityNotExistPolicyVersion: {
		status:  http.StatusNotFound,
		message: "Policy {name} has no version {version}.",
	},
	protocol.CodeEntityAlreadyExistsUser: {
		status:  http.StatusConflict,
		message: "User {name} already exists.",
	},
	protocol.CodeEntityAlreadyExistsPolicy: {
		status:  http.StatusConflict,
		message: "Policy {name} already exists.",
	},
	protocol.CodeEntityAlreadyExistsUserPolicy: {
		status:  http.StatusConflict,
		message: "Policy {policy} is already attached to user {name}.",
	},
	protocol.CodeDeleteConflictUserAccessKey: {
		status:  http.StatusConflict,
		message: "User {name} still has access keys.",
	},
	protocol.CodeDeleteConflictUserPolicy: {
		status:  http.StatusConflict,
		message: "User {name} still has policies.",
	},
	protocol.CodeDeleteConflictPolicyUser: {
		status:  http.StatusConflict,
		message: "Policy {name} is still attached to users.",
	},
	protocol.CodeDeleteConflictPolicyVersion: {
		status:  http.StatusConflict,
		message: "Policy {name} still has other versions.",
	},
	protocol.CodeDeleteConflictPolicyVersionDefault: {
		status:  http.StatusConflict,
		message: "Version {version} is the default version.",
	},
	protocol.CodeLimitExceededUser: {
		status:  http.StatusConflict,
		message: "The limit of {limit} users has been reached.",
	},
	protocol.CodeLimitExceededUserAccessKey: {
		status:  http.StatusConflict,
		message: "The limit of {limit} access keys per user has been reached.",
	},
	protocol.CodeLimitExceededUserPolicy: {
		status:  http.StatusConflict,
		message: "The limit of {limit} policies per user has been reached.",
	},
	protocol.CodeLimitExceededPolicy: {
		status:  http.StatusConflict,
		message: "The limit of {limit} policies has been reached.",
	},
	protocol.CodeLimitExceededPolicyVersion: {
		status:  http.StatusConflict,
		message: "The limit of {limit} versions per policy has been reached.",
	},
	protocol.CodeInvalidParameterUserNameInvalidChars: {
		status:  http.StatusBadRequest,
		message: "UserName has a character that is not allowed.",
	},
	protocol.CodeInvalidParameterUserNameLength: {
		status:  http.StatusBadRequest,
		message: "UserName must have 1 to 64 characters.",
	},
	protocol.CodeInvalidParameterNewUserNameInvalidChars: {
		status:  http.StatusBadRequest,
		message: "NewUserName has a character that is not allowed.",
	},
	protocol.CodeInvalidParameterNewUserNameLength: {
		status:  http.StatusBadRequest,
		message: "NewUserName must have 1 to 64 characters.",
	},
	protocol.CodeInvalidParameterPolicyNameInvalidChars: {
		status:  http.StatusBadRequest,
		message: "PolicyName has a character that is not allowed.",
	},
	protocol.CodeInvalidParameterPolicyNameLength: {
		status:  http.StatusBadRequest,
		message: "PolicyName must have 1 to 128 characters.",
	},
	protocol.CodeInvalidParameterPolicyType: {
		status:  http.StatusBadRequest,
		message: "PolicyType must be System or Custom.",
	},
	protocol.CodeInvalidParameterPolicyDocumentLength: {
		status:  http.StatusBadRequest,
		message: "PolicyDocument is longer than 6144 bytes.",
	},
	protocol.CodeInvalidParameterDescriptionLength: {
		status:  http.StatusBadRequest,
		message: "Description is too long.",
	},
}
