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
		message: "HTTP method {method} is not served; use GET or POST.",
	},
	protocol.CodeParseRequestParameterException: {
		status:  http.StatusBadRequest,
		message: "The request cannot be read: {reason}.",
	},
	protocol.CodeMissingParameter: {
		status:  http.StatusBadRequest,
		message: "Parameter {name} is needed and was not given.",
	},
	protocol.CodeIllegalTimestamp: {
		status:  http.StatusBadRequest,
		message: "Timestamp (or x-acs-date) is needed and was not given.",
	},
	protocol.CodeIncompleteSignature: {
		status:  http.StatusBadRequest,
		message: "The signature is missing or incomplete: {reason}.",
	},
	protocol.CodeInvalidSignatureMethod: {
		status:    http.StatusBadRequest,
		message:   "Signature method {value} is not served here; {served} are.",
		recommend: "Sign with ACS3-HMAC-SHA256 (V3), or HMAC-SHA256 (V1) where the access key may.",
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
		message: "The signature does not fit the request. Check the secret, then compare: server string to sign " +
			"is:{string to sign}",
		recommend: "Compare the text that you signed with the one in the message.",
	},
	protocol.CodeInvalidTimeStampFormat: {
		status:    http.StatusBadRequest,
		message:   "{name} must look like 2006-01-02T15:04:05Z.",
		recommend: "Write the time in UTC with a Z at its end.",
	},
	protocol.CodeInvalidTimeStampExpired: {
		status:    http.StatusBadRequest,
		message:   "{name} is more than 15 minutes from the clock of this node ({now}).",
		recommend: "Set the clock of the client, for example by NTP. The key pair is not at fault.",
	},
	protocol.CodeSignatureNonceUsed: {
		status: http.StatusBadRequest,
		message: "SignatureNonce {nonce} was used already with this access key. Send a fresh one with every request, " +
			"retries included.",
		recommend: "Send a fresh SignatureNonce with every request, retries included.",
	},
	protocol.CodeInvalidSecurityToken: {
		status:  http.StatusBadRequest,
		message: "Temporary credentials are not served here.",
	},
	protocol.CodeInvalidActionNotFound: {
		status:  http.StatusNotFound,
		message: "There is no action {action} in version {version} here.",
	},
	protocol.CodeInvalidVersion: {
		status:  http.StatusBadRequest,
		message: "There is no API version {version} here; known: {known}.",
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
		message: "{principal} may not do {action} on {resource}.",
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
		message: "Alias {name} exists already in region {region}.",
	},
	protocol.CodeRejectedDisabled: {
		status:    http.StatusConflict,
		message:   "Key {id} is Disabled.",
		recommend: "EnableKey makes it usable again.",
	},
	protocol.CodeRejectedPendingDeletion: {
		status:    http.StatusConflict,
		message:   "Key {id} is waiting to be deleted.",
		recommend: "CancelKeyDeletion makes it usable again.",
	},
	protocol.CodeRejectedPendingImport: {
		status:    http.StatusConflict,
		message:   "Key {id} has no key material; import it.",
		recommend: "GetParametersForImport and ImportKeyMaterial give it material.",
	},
	protocol.CodeRejectedStateModifiedFailed: {
		status:  http.StatusConflict,
		message: "Key {id} is {state}; {action} is not possible then.",
	},
	protocol.CodeRejectedDeletionProtection: {
		status:    http.StatusConflict,
		message:   "Deletion protection of key {id} is on.",
		recommend: "Switch it off with SetDeletionProtection first.",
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
		message: "The limit of {limit} {things} is reached.",
	},
	protocol.CodeRejectedResourceExist: {
		status:  http.StatusConflict,
		message: "{kind} {name} exists already.",
	},
	protocol.CodeRejectedResourceInDeleteWindow: {
		status:  http.StatusConflict,
		message: "Secret {name} is waiting to be deleted.",
	},
	protocol.CodeUnsupportedAlias: {
		status:    http.StatusBadRequest,
		message:   "{action} takes a key id or key ARN, not an alias.",
		recommend: "DescribeKey tells the key id behind an alias.",
	},
	protocol.CodeUnsupportedOrigin: {
		status:  http.StatusBadRequest,
		message: "Key {id} has origin {origin}; {action} is not possible then.",
	},
	protocol.CodeUnsupportedProtectionLevel: {
		status:  http.StatusBadRequest,
		message: "ProtectionLevel {value} is not served; SOFTWARE is.",
	},
	protocol.CodeInvalidImportToken: {
		status:  http.StatusBadRequest,
		message: "The import token is unknown, used, or of another key.",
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
		message: "The policy cannot be read: {reason}.",
	},
	protocol.CodeForbiddenOpened: {
		status:  http.StatusBadRequest,
		message: "The service is on already.",
	},
	protocol.CodeDryRunOperationError: {
		status:  http.StatusPreconditionFailed,
		message: "The call would have succeeded (DryRun).",
	},
	protocol.CodeValidationError: {
		status:  http.StatusBadRequest,
		message: "A parameter is not right: {reason} (DryRun).",
	},
	protocol.CodeAccessDeniedError: {
		status:  http.StatusForbidden,
		message: "{principal} may not do {action} (DryRun).",
	},
	protocol.CodeRejectedThrottling: {
		status:    http.StatusTooManyRequests,
		message:   "Too many requests: {limit}. Try again after {seconds} s.",
		recommend: "Wait as long as Retry-After says.",
	},
	protocol.CodeServiceUnavailableTemporary: {
		status:    http.StatusServiceUnavailable,
		message:   "This node cannot answer now: {reason}.",
		recommend: "Ask another node, or wait as long as Retry-After says.",
	},
	protocol.CodeInternalFailure: {
		status:  http.StatusInternalServerError,
		message: "An error inside the service; look for {request id} in its log.",
	},
	protocol.CodeForbiddenExportNotAllowed: {
		status:  http.StatusForbidden,
		message: "Export to this public key is not allowed: it belongs to no pinned peer region.",
	},

	protocol.CodeNoPermission: {
		status:  http.StatusForbidden,
		message: "{principal} may not do {action} on {resource}.",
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
		message: "User {name} exists already.",
	},
	protocol.CodeEntityAlreadyExistsPolicy: {
		status:  http.StatusConflict,
		message: "Policy {name} exists already.",
	},
	protocol.CodeEntityAlreadyExistsUserPolicy: {
		status:  http.StatusConflict,
		message: "Policy {policy} is attached to user {name} already.",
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
		message: "The limit of {limit} users is reached.",
	},
	protocol.CodeLimitExceededUserAccessKey: {
		status:  http.StatusConflict,
		message: "The limit of {limit} access keys a user is reached.",
	},
	protocol.CodeLimitExceededUserPolicy: {
		status:  http.StatusConflict,
		message: "The limit of {limit} policies a user is reached.",
	},
	protocol.CodeLimitExceededPolicy: {
		status:  http.StatusConflict,
		message: "The limit of {limit} policies is reached.",
	},
	protocol.CodeLimitExceededPolicyVersion: {
		status:  http.StatusConflict,
		message: "The limit of {limit} versions a policy is reached.",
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
