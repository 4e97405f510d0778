package aws

import (
	"cmp"
	"net/http"
	"slices"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// The error types that several causes share.
const (
	typeAccessDenied       = "AccessDeniedException"
	typeExpiredToken       = "ExpiredTokenException"
	typeInternal           = "KMSInternalException"
	typeInvalidCiphertext  = "InvalidCiphertextException"
	typeInvalidSignature   = "InvalidSignatureException"
	typeInvalidState       = "KMSInvalidStateException"
	typeLimitExceeded      = "LimitExceededException"
	typeMissingToken       = "MissingAuthenticationTokenException"
	typeNotFound           = "NotFoundException"
	typeThrottling         = "ThrottlingException"
	typeUnknownOperation   = "UnknownOperationException"
	typeUnrecognizedClient = "UnrecognizedClientException"
	typeUnsupported        = "UnsupportedOperationException"
	typeValidation         = "ValidationException"
	typeWrongMAC           = "KMSInvalidMacException"
	typeWrongSignature     = "KMSInvalidSignatureException"
)

var typesByReason = map[protocol.Reason]string{
	protocol.ReasonInvalidCiphertext:           typeInvalidCiphertext,
	protocol.ReasonInvalidAsymmetricCiphertext: typeInvalidCiphertext,
	protocol.ReasonInvalidSignature:            typeWrongSignature,
	protocol.ReasonInvalidMAC:                  typeWrongMAC,
	protocol.ReasonIncorrectKey:                "IncorrectKeyException",
	protocol.ReasonWrongKeyType:                "InvalidKeyUsageException",
	protocol.ReasonUnknownIssuerKey:            "IDPCommunicationError",
	protocol.ReasonVersionTooRecent:            typeLimitExceeded,
}

// typesByParameter applies to invalid and missing parameters.
var typesByParameter = map[string]string{
	"AliasName":     "InvalidAliasNameException",
	"Authorization": typeMissingToken,
	"Marker":        "InvalidMarkerException",
	"Tags":          "TagException",
	"TagKeys":       "TagException",
}

var typesByCode = map[string]string{
	protocol.CodeParseRequestParameterException: "SerializationException",
	protocol.CodeInvalidActionNotFound:          typeUnknownOperation,

	protocol.CodeIncompleteSignature:        "IncompleteSignatureException",
	protocol.CodeInvalidTimeStampFormat:     "IncompleteSignatureException",
	protocol.CodeSignatureDoesNotMatch:      typeInvalidSignature,
	protocol.CodeInvalidTimeStampExpired:    typeInvalidSignature,
	protocol.CodeInvalidAccessKeyIdNotFound: typeUnrecognizedClient,
	protocol.CodeForbiddenAccessKey:         typeUnrecognizedClient,
	protocol.CodeInvalidSecurityToken:       typeUnrecognizedClient,
	protocol.CodeInvalidSignatureMethod:     typeAccessDenied,
	protocol.CodeForbiddenNoPermission:      typeAccessDenied,
	protocol.CodeAccessDeniedError:          typeAccessDenied,

	protocol.CodeInvalidSecurityTokenExpired: typeExpiredToken,
	protocol.CodeOIDCTokenExpired:            typeExpiredToken,
	protocol.CodeOIDCTokenInvalid:            "InvalidIdentityToken",
	protocol.CodeExchangeDenied:              typeAccessDenied,

	protocol.CodeForbiddenKeyNotFound:        typeNotFound,
	protocol.CodeForbiddenAliasNotFound:      typeNotFound,
	protocol.CodeForbiddenKeyVersionNotFound: typeNotFound,
	protocol.CodeUnsupportedAlias:            "InvalidArnException",
	protocol.CodeAliasAlreadyExists:          "AlreadyExistsException",
	protocol.CodeRejectedLimitExceeded:       typeLimitExceeded,
	protocol.CodeDryRunOperationError:        "DryRunOperationException",

	protocol.CodeInvalidImportToken: "InvalidImportTokenException",
	protocol.CodeExpiredImportToken: "ExpiredImportTokenException",
	protocol.CodeInvalidKeyMaterial: "IncorrectKeyMaterialException",

	protocol.CodeForbiddenResourceNotFound: typeNotFound,
	protocol.CodeMalformedPolicyDocument:   "MalformedPolicyDocumentException",

	protocol.CodeRejectedDisabled:            "DisabledException",
	protocol.CodeRejectedPendingDeletion:     typeInvalidState,
	protocol.CodeRejectedPendingImport:       typeInvalidState,
	protocol.CodeRejectedStateModifiedFailed: typeInvalidState,
	protocol.CodeRejectedDeletionProtection:  typeInvalidState,
	protocol.CodeRejectedReplication:         typeInvalidState,
	protocol.CodeRejectedReplicationPending:  typeInvalidState,

	protocol.CodeUnsupportedOperation:         typeUnsupported,
	protocol.CodeRejectedUnsupportedOperation: typeUnsupported,
	protocol.CodeUnsupportedOrigin:            typeUnsupported,

	protocol.CodeRejectedThrottling:          typeThrottling,
	protocol.CodeSignatureNonceUsed:          typeThrottling, // so that an honest client signs the write again later
	protocol.CodeServiceUnavailableTemporary: typeInternal,
	protocol.CodeInternalFailure:             typeInternal,
}

// stsCodes gives the codes that STS has in place of the error types of KMS.
var stsCodes = map[string]string{
	typeAccessDenied:       "AccessDenied",
	typeInternal:           "InternalFailure",
	typeInvalidSignature:   "SignatureDoesNotMatch",
	typeThrottling:         "Throttling",
	typeUnknownOperation:   "InvalidAction",
	typeUnrecognizedClient: "InvalidClientTokenId",
	typeValidation:         "ValidationError",
}

// stsForbidden lists the error types for which STS, unlike KMS, responds with status 403.
var stsForbidden = []string{typeAccessDenied, typeInvalidSignature, typeMissingToken, typeUnrecognizedClient}

// typeOf returns the AWS error type for one of Meridian's errors.
func (x *Exchange) typeOf(e *wire.Error) string {
	isOtherRegion := e.Details.OwnerRegion != ""
	switch {
	case e == x.problem && x.problemType != "":
		return x.problemType
	case e.Code == protocol.CodeRejectedPendingImport && x.action == protocol.ActionUpdateRotationPolicy:
		return typeUnsupported // as for an imported key in any other state
	case isOtherRegion && e.Details.Parameter == fieldCiphertext:
		return typeInvalidCiphertext
	case isOtherRegion:
		return typeNotFound
	case e.Status == http.StatusRequestEntityTooLarge:
		return typeValidation
	}
	return cmp.Or(
		typesByReason[e.Details.Reason], typesByCode[e.Code], typesByParameter[e.Details.Parameter], typeValidation)
}

// Fail replaces the response with an error, and returns its HTTP status. Unlike the other methods, it also works after
// the request and the call have been wiped.
func (x *Exchange) Fail(e *wire.Error, requestID string) (status int) {
	if x.wrongScope != nil && e.Details.OwnerRegion != "" {
		e = x.wrongScope
	}
	message := x.message(e)
	errorType := x.typeOf(e)
	status = http.StatusBadRequest
	if e.Status >= http.StatusInternalServerError {
		status = e.Status
	}
	if !x.isSTS {
		x.writeError(errorType, message)
		return status
	}
	if slices.Contains(stsForbidden, errorType) {
		status = http.StatusForbidden
	}
	x.writeSTSError(cmp.Or(stsCodes[errorType], errorType), message, requestID, status)
	return status
}

func (x *Exchange) writeError(errorType, message string) {
	x.errorType = errorType
	out := x.call.Response
	out.BeginDocument(wire.JSON, "")
	out.Text("__type", errorType)
	out.Text("message", message)
	out.EndDocument()
}

func (x *Exchange) writeSTSError(code, message, requestID string, status int) {
	culprit := "Sender"
	if status >= http.StatusInternalServerError {
		culprit = "Receiver"
	}
	out := x.call.Response
	out.BeginDocument(wire.XML, "ErrorResponse")
	out.Object("Error")
	out.Text("Type", culprit)
	out.Text("Code", code)
	out.Text("Message", message)
	out.End()
	out.Text("RequestId", requestID)
	out.EndDocument()
}
