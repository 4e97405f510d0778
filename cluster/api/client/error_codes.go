package client

import "meridian/cluster/protocol"

// This file lets a program handle an [Error] without package protocol, which is not a supported API. The API reference
// explains each code. The codes of the RAM API have no constants here, so compare them as strings.

// CodeHTTP is the code of a response that did not come from the API, such as a proxy's error page.
const CodeHTTP = "HTTP"

// Error codes for a request that cannot be parsed or authenticated.
const (
	CodeUnsupportedHTTPMethod          = protocol.CodeUnsupportedHTTPMethod
	CodeParseRequestParameterException = protocol.CodeParseRequestParameterException
	CodeMissingParameter               = protocol.CodeMissingParameter
	CodeIllegalTimestamp               = protocol.CodeIllegalTimestamp
	CodeIncompleteSignature            = protocol.CodeIncompleteSignature
	CodeInvalidSignatureMethod         = protocol.CodeInvalidSignatureMethod
	CodeInvalidAccessKeyIdNotFound     = protocol.CodeInvalidAccessKeyIdNotFound
	CodeForbiddenAccessKey             = protocol.CodeForbiddenAccessKey
	CodeSignatureDoesNotMatch          = protocol.CodeSignatureDoesNotMatch
	CodeInvalidTimeStampFormat         = protocol.CodeInvalidTimeStampFormat
	CodeInvalidTimeStampExpired        = protocol.CodeInvalidTimeStampExpired
	CodeSignatureNonceUsed             = protocol.CodeSignatureNonceUsed
	CodeInvalidSecurityToken           = protocol.CodeInvalidSecurityToken
	CodeInvalidSecurityTokenExpired    = protocol.CodeInvalidSecurityTokenExpired
)

// Error codes for the exchange of a workload's token for a session.
const (
	CodeOIDCTokenInvalid = protocol.CodeOIDCTokenInvalid
	CodeOIDCTokenExpired = protocol.CodeOIDCTokenExpired
	CodeExchangeDenied   = protocol.CodeExchangeDenied
)

// Error codes for an unknown action, an invalid parameter or a missing permission.
const (
	CodeInvalidActionNotFound       = protocol.CodeInvalidActionNotFound
	CodeInvalidVersion              = protocol.CodeInvalidVersion
	CodeInvalidParameterFormat      = protocol.CodeInvalidParameterFormat
	CodeInvalidParameter            = protocol.CodeInvalidParameter
	CodeInvalidParameterWrongRegion = protocol.CodeInvalidParameterWrongRegion
	CodeForbiddenNoPermission       = protocol.CodeForbiddenNoPermission
)

// Error codes for keys, key versions, aliases, key material and policies.
const (
	CodeForbiddenKeyNotFound           = protocol.CodeForbiddenKeyNotFound
	CodeForbiddenAliasNotFound         = protocol.CodeForbiddenAliasNotFound
	CodeForbiddenKeyVersionNotFound    = protocol.CodeForbiddenKeyVersionNotFound
	CodeForbiddenResourceNotFound      = protocol.CodeForbiddenResourceNotFound
	CodeAliasAlreadyExists             = protocol.CodeAliasAlreadyExists
	CodeRejectedDisabled               = protocol.CodeRejectedDisabled
	CodeRejectedPendingDeletion        = protocol.CodeRejectedPendingDeletion
	CodeRejectedPendingImport          = protocol.CodeRejectedPendingImport
	CodeRejectedStateModifiedFailed    = protocol.CodeRejectedStateModifiedFailed
	CodeRejectedDeletionProtection     = protocol.CodeRejectedDeletionProtection
	CodeRejectedReplication            = protocol.CodeRejectedReplication
	CodeRejectedReplicationPending     = protocol.CodeRejectedReplicationPending
	CodeRejectedUnsupportedOperation   = protocol.CodeRejectedUnsupportedOperation
	CodeUnsupportedOperation           = protocol.CodeUnsupportedOperation
	CodeRejectedLimitExceeded          = protocol.CodeRejectedLimitExceeded
	CodeRejectedResourceExist          = protocol.CodeRejectedResourceExist
	CodeRejectedResourceInDeleteWindow = protocol.CodeRejectedResourceInDeleteWindow
	CodeUnsupportedAlias               = protocol.CodeUnsupportedAlias
	CodeUnsupportedOrigin              = protocol.CodeUnsupportedOrigin
	CodeUnsupportedProtectionLevel     = protocol.CodeUnsupportedProtectionLevel
	CodeInvalidImportToken             = protocol.CodeInvalidImportToken
	CodeExpiredImportToken             = protocol.CodeExpiredImportToken
	CodeInvalidKeyMaterial             = protocol.CodeInvalidKeyMaterial
	CodeMalformedPolicyDocument        = protocol.CodeMalformedPolicyDocument
	CodeForbiddenExportNotAllowed      = protocol.CodeForbiddenExportNotAllowed
)

// Error codes for a request with DryRun, which always fails.
const (
	CodeDryRunOperationError = protocol.CodeDryRunOperationError
	CodeValidationError      = protocol.CodeValidationError
	CodeAccessDeniedError    = protocol.CodeAccessDeniedError
)

// Error codes for the state of the service.
const (
	CodeForbiddenOpened             = protocol.CodeForbiddenOpened
	CodeRejectedThrottling          = protocol.CodeRejectedThrottling
	CodeServiceUnavailableTemporary = protocol.CodeServiceUnavailableTemporary
	CodeInternalFailure             = protocol.CodeInternalFailure
)

// ErrorDetails holds the facts of an error response besides its code. Its fields are all optional:
//
//   - Reason is a [Reason];
//   - Parameter is the parameter that is missing, invalid or from another region;
//   - KeyID and KeyOrigin describe the key that caused the error;
//   - Region is the region that responded, and OwnerRegion is the one that owns the key or ciphertext;
//   - HomeRegion is the region of a pair that accepts the rejected change;
//   - ServerTime is the node's clock, in RFC 3339.
type ErrorDetails = protocol.ErrorDetails

// Reason is a string that distinguishes causes that share an error code.
type Reason = protocol.Reason

// The values of ErrorDetails.Reason.
const (
	ReasonInvalidCiphertext           = protocol.ReasonInvalidCiphertext
	ReasonInvalidAsymmetricCiphertext = protocol.ReasonInvalidAsymmetricCiphertext
	ReasonInvalidSignature            = protocol.ReasonInvalidSignature
	ReasonInvalidMAC                  = protocol.ReasonInvalidMAC
	ReasonIncorrectKey                = protocol.ReasonIncorrectKey
	ReasonWrongKeyType                = protocol.ReasonWrongKeyType
	ReasonFeatureLevelTooLow          = protocol.ReasonFeatureLevelTooLow
	ReasonVersionTooRecent            = protocol.ReasonVersionTooRecent
	ReasonSealed                      = protocol.ReasonSealed
	ReasonCorrupt                     = protocol.ReasonCorrupt
	ReasonNoTransportKey              = protocol.ReasonNoTransportKey
	ReasonWriteForPartner             = protocol.ReasonWriteForPartner
	ReasonDatedBeforeTakeover         = protocol.ReasonDatedBeforeTakeover
	ReasonHandover                    = protocol.ReasonHandover
	ReasonUnknownIssuerKey            = protocol.ReasonUnknownIssuerKey
	ReasonNonceLimit                  = protocol.ReasonNonceLimit
	ReasonHasReplicas                 = protocol.ReasonHasReplicas
	ReasonDisabledEverywhere          = protocol.ReasonDisabledEverywhere
	ReasonOpsListener                 = protocol.ReasonOpsListener
	ReasonTLSRequired                 = protocol.ReasonTLSRequired
)
