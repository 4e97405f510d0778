package protocol

// This file lists the values of an error response's Code field. They are Alibaba Cloud's codes, except where that
// service has none for the case. Package errorkind maps each code to its HTTP status and message.

// Error codes for a request that cannot be parsed or authenticated.
const (
	CodeUnsupportedHTTPMethod          = "UnsupportedHTTPMethod"
	CodeParseRequestParameterException = "ParseRequestParameterException"
	CodeMissingParameter               = "MissingParameter"
	CodeIllegalTimestamp               = "IllegalTimestamp" // the timestamp is missing
	CodeIncompleteSignature            = "IncompleteSignature"
	CodeInvalidSignatureMethod         = "InvalidSignatureMethod"
	CodeInvalidAccessKeyIdNotFound     = "InvalidAccessKeyId.NotFound"
	CodeForbiddenAccessKey             = "Forbidden.AccessKey" // the access key is inactive or expired
	CodeSignatureDoesNotMatch          = "SignatureDoesNotMatch"
	CodeInvalidTimeStampFormat         = "InvalidTimeStamp.Format"
	CodeInvalidTimeStampExpired        = "InvalidTimeStamp.Expired" // the clocks differ by more than 15 minutes
	CodeSignatureNonceUsed             = "SignatureNonceUsed"       // the request is a replay
	CodeInvalidSecurityToken           = "InvalidSecurityToken"     // the session token is malformed
	// the session has expired or was revoked
	CodeInvalidSecurityTokenExpired = "InvalidSecurityToken.Expired"
)

// Error codes for the exchange of a workload's token for a session.
const (
	CodeOIDCTokenInvalid = "AuthenticationFail.OIDCToken.Invalid" // the token is malformed
	CodeOIDCTokenExpired = "AuthenticationFail.OIDCToken.Expired"
	CodeExchangeDenied   = "AuthenticationFail.NoPermission" // ExplainRefusal says why
)

// Error codes for an unknown action, an invalid parameter or a missing permission.
const (
	CodeInvalidActionNotFound  = "InvalidAction.NotFound"
	CodeInvalidVersion         = "InvalidVersion"
	CodeInvalidParameterFormat = "InvalidParameter.Format" // Format is neither JSON nor XML
	CodeInvalidParameter       = "InvalidParameter"
	// another region owns the key or ciphertext
	CodeInvalidParameterWrongRegion = "InvalidParameter.WrongRegion"
	CodeForbiddenNoPermission       = "Forbidden.NoPermission"
)

// Error codes for keys, key versions, aliases, key material and policies.
const (
	CodeForbiddenKeyNotFound        = "Forbidden.KeyNotFound"
	CodeForbiddenAliasNotFound      = "Forbidden.AliasNotFound"
	CodeForbiddenKeyVersionNotFound = "Forbidden.KeyVersionNotFound"
	CodeForbiddenResourceNotFound   = "Forbidden.ResourceNotFound"
	CodeAliasAlreadyExists          = "AliasAlreadyExists"
	CodeRejectedDisabled            = "Rejected.Disabled"
	CodeRejectedPendingDeletion     = "Rejected.PendingDeletion"
	CodeRejectedPendingImport       = "Rejected.PendingImport"
	// the key's state does not allow the change
	CodeRejectedStateModifiedFailed    = "Rejected.StateModifiedFailed"
	CodeRejectedDeletionProtection     = "Rejected.DeletionProtection"
	CodeRejectedReplication            = "Rejected.Replication"
	CodeRejectedReplicationPending     = "Rejected.ReplicationPending"
	CodeRejectedUnsupportedOperation   = "Rejected.UnsupportedOperation"
	CodeUnsupportedOperation           = "UnsupportedOperation"
	CodeRejectedLimitExceeded          = "Rejected.LimitExceeded"
	CodeRejectedResourceExist          = "Rejected.ResourceExist"
	CodeRejectedResourceInDeleteWindow = "Rejected.ResourceInDeleteWindow"
	CodeUnsupportedAlias               = "Unsupported.Alias" // the action needs a key id or key ARN
	CodeUnsupportedOrigin              = "Unsupported.Origin"
	CodeUnsupportedProtectionLevel     = "Unsupported.ProtectionLevel"
	CodeInvalidImportToken             = "InvalidImportToken"
	CodeExpiredImportToken             = "ExpiredImportToken"
	CodeInvalidKeyMaterial             = "InvalidKeyMaterial"
	CodeMalformedPolicyDocument        = "MalformedPolicyDocument"
	CodeForbiddenExportNotAllowed      = "Forbidden.ExportNotAllowed" // the public key is not a trusted region's
)

// Error codes for a request with DryRun, which always fails.
const (
	CodeDryRunOperationError = "DryRunOperationError" // the call would have succeeded
	CodeValidationError      = "ValidationError"      // a parameter is invalid
	CodeAccessDeniedError    = "AccessDeniedError"    // a permission is missing
)

// Error codes for the state of the service.
const (
	CodeForbiddenOpened             = "Forbidden.Opened"            // from OpenKmsService: it is always open
	CodeRejectedThrottling          = "Rejected.Throttling"         // 429: retry after Retry-After
	CodeServiceUnavailableTemporary = "ServiceUnavailableTemporary" // 503: retry later or at another node
	CodeInternalFailure             = "InternalFailure"             // 500: the node's log has the cause
)

// Error codes of the RAM API, which manages users, access keys and policies.
const (
	CodeNoPermission                            = "NoPermission"
	CodeEntityNotExistUser                      = "EntityNotExist.User"
	CodeEntityNotExistUserLoginProfile          = "EntityNotExist.User.LoginProfile"
	CodeEntityNotExistUserMFADevice             = "EntityNotExist.User.MFADevice"
	CodeEntityNotExistUserAccessKey             = "EntityNotExist.User.AccessKey"
	CodeEntityNotExistUserTrust                 = "EntityNotExist.User.Trust"
	CodeEntityNotExistIssuer                    = "EntityNotExist.OIDCProvider"
	CodeEntityAlreadyExistsIssuer               = "EntityAlreadyExists.OIDCProvider"
	CodeEntityNotExistUserPolicy                = "EntityNotExist.User.Policy"
	CodeEntityNotExistPolicy                    = "EntityNotExist.Policy"
	CodeEntityNotExistPolicyVersion             = "EntityNotExist.Policy.Version"
	CodeEntityAlreadyExistsUser                 = "EntityAlreadyExists.User"
	CodeEntityAlreadyExistsPolicy               = "EntityAlreadyExists.Policy"
	CodeEntityAlreadyExistsUserPolicy           = "EntityAlreadyExists.User.Policy"
	CodeDeleteConflictUserAccessKey             = "DeleteConflict.User.AccessKey"
	CodeDeleteConflictUserPolicy                = "DeleteConflict.User.Policy"
	CodeDeleteConflictPolicyUser                = "DeleteConflict.Policy.User"
	CodeDeleteConflictPolicyVersion             = "DeleteConflict.Policy.Version"
	CodeDeleteConflictPolicyVersionDefault      = "DeleteConflict.Policy.Version.Default"
	CodeLimitExceededUser                       = "LimitExceeded.User"
	CodeLimitExceededUserAccessKey              = "LimitExceeded.User.AccessKey"
	CodeLimitExceededUserPolicy                 = "LimitExceeded.User.Policy"
	CodeLimitExceededPolicy                     = "LimitExceeded.Policy"
	CodeLimitExceededPolicyVersion              = "LimitExceeded.Policy.Version"
	CodeInvalidParameterUserNameInvalidChars    = "InvalidParameter.UserName.InvalidChars"
	CodeInvalidParameterUserNameLength          = "InvalidParameter.UserName.Length"
	CodeInvalidParameterNewUserNameInvalidChars = "InvalidParameter.NewUserName.InvalidChars"
	CodeInvalidParameterNewUserNameLength       = "InvalidParameter.NewUserName.Length"
	CodeInvalidParameterPolicyNameInvalidChars  = "InvalidParameter.PolicyName.InvalidChars"
	CodeInvalidParameterPolicyNameLength        = "InvalidParameter.PolicyName.Length"
	CodeInvalidParameterPolicyType              = "InvalidParameter.PolicyType"
	CodeInvalidParameterPolicyDocumentLength    = "InvalidParameter.PolicyDocument.Length"
	CodeInvalidParameterDescriptionLength       = "InvalidParameter.Description.Length"
)

// IsPermissionCode reports whether an error code is that for a missing permission in KMS, in a KMS dry run, or in RAM.
func IsPermissionCode(code string) bool {
	return code == CodeForbiddenNoPermission || code == CodeAccessDeniedError || code == CodeNoPermission
}
