package wire

import (
	"net/http"

	"meridian/cluster/api/protocol"
)

// errorKind is one row of the table of errors.
type errorKind struct {
	status    int    // HTTP status
	message   string // template: each {name} is replaced by the next argument of NewError
	recommend string // what the caller can do, or empty
}

// errorKinds holds every error that an answer may carry. Messages are in our own words: clients go by the code.
var errorKinds = map[string]errorKind{
	protocol.CodeUnsupportedHTTPMethod:          {http.StatusForbidden, "HTTP method {method} is not served; use GET or POST.", ""},
	protocol.CodeParseRequestParameterException: {http.StatusBadRequest, "The request cannot be read: {reason}.", ""},
	protocol.CodeMissingParameter:               {http.StatusBadRequest, "Parameter {name} is needed and was not given.", ""},
	protocol.CodeIllegalTimestamp:               {http.StatusBadRequest, "Timestamp (or x-acs-date) is needed and was not given.", ""},
	protocol.CodeIncompleteSignature:            {http.StatusBadRequest, "The signature is missing or incomplete: {reason}.", ""},
	protocol.CodeInvalidSignatureMethod:         {http.StatusBadRequest, "Signature method {value} is not served here; {served} are.", "Sign with ACS3-HMAC-SHA256 (V3), or HMAC-SHA256 (V1) where the access key may."},
	protocol.CodeInvalidAccessKeyIdNotFound:     {http.StatusNotFound, "There is no access key {id}.", "Check AccessKeyId and the endpoint."},
	protocol.CodeForbiddenAccessKey:             {http.StatusForbidden, "Access key {id} is not active.", ""},
	protocol.CodeSignatureDoesNotMatch:          {http.StatusBadRequest, "The signature does not fit the request. Check the secret, then compare: server string to sign is:{string to sign}", "Compare the text that you signed with the one in the message."},
	protocol.CodeInvalidTimeStampFormat:         {http.StatusBadRequest, "{name} must look like 2006-01-02T15:04:05Z.", "Write the time in UTC with a Z at its end."},
	protocol.CodeInvalidTimeStampExpired:        {http.StatusBadRequest, "{name} is more than 15 minutes from the clock of this node ({now}).", "Set the clock of the client, for example by NTP. The key pair is not at fault."},
	protocol.CodeSignatureNonceUsed:             {http.StatusBadRequest, "SignatureNonce {nonce} was used already with this access key. Send a fresh one with every request, retries included.", "Send a fresh SignatureNonce with every request, retries included."},
	protocol.CodeInvalidSecurityToken:           {http.StatusBadRequest, "Temporary credentials are not served here.", ""},
	protocol.CodeInvalidActionNotFound:          {http.StatusNotFound, "There is no action {action} in version {version} here.", ""},
	protocol.CodeInvalidVersion:                 {http.StatusBadRequest, "There is no API version {version} here; known: {known}.", ""},
	protocol.CodeInvalidParameterFormat:         {http.StatusBadRequest, "Format must be JSON or XML.", ""},
	protocol.CodeInvalidParameter:               {http.StatusBadRequest, "The value of {name} is not allowed: {reason}.", ""},
	protocol.CodeInvalidParameterWrongRegion:    {http.StatusBadRequest, "{name} belongs to region {other}; this is {own}.", ""},
	protocol.CodeForbiddenNoPermission:          {http.StatusForbidden, "{principal} may not do {action} on {resource}.", ""},
	protocol.CodeForbiddenKeyNotFound:           {http.StatusNotFound, "There is no key {id} in region {region}.", ""},
	protocol.CodeForbiddenAliasNotFound:         {http.StatusNotFound, "There is no alias {name} in region {region}.", ""},
	protocol.CodeForbiddenKeyVersionNotFound:    {http.StatusNotFound, "Key {id} has no version {version}.", ""},
	protocol.CodeForbiddenResourceNotFound:      {http.StatusNotFound, "There is no {kind} {name}.", ""},
	protocol.CodeAliasAlreadyExists:             {http.StatusBadRequest, "Alias {name} exists already in region {region}.", ""},
	protocol.CodeRejectedDisabled:               {http.StatusConflict, "Key {id} is Disabled.", "EnableKey makes it usable again."},
	protocol.CodeRejectedPendingDeletion:        {http.StatusConflict, "Key {id} is waiting to be deleted.", "CancelKeyDeletion makes it usable again."},
	protocol.CodeRejectedPendingImport:          {http.StatusConflict, "Key {id} has no key material; import it.", "GetParametersForImport and ImportKeyMaterial give it material."},
	protocol.CodeRejectedStateModifiedFailed:    {http.StatusConflict, "Key {id} is {state}; {action} is not possible then.", ""},
	protocol.CodeRejectedDeletionProtection:     {http.StatusConflict, "Deletion protection of key {id} is on.", "Switch it off with SetDeletionProtection first."},
	protocol.CodeRejectedUnsupportedOperation:   {http.StatusBadRequest, "{action} is not possible with this key: {reason}.", ""},
	protocol.CodeUnsupportedOperation:           {http.StatusBadRequest, "{action} is not possible here: {reason}.", ""},
	protocol.CodeRejectedLimitExceeded:          {http.StatusBadRequest, "The limit of {limit} {things} is reached.", ""},
	protocol.CodeRejectedResourceExist:          {http.StatusConflict, "{kind} {name} exists already.", ""},
	protocol.CodeRejectedResourceInDeleteWindow: {http.StatusConflict, "Secret {name} is waiting to be deleted.", ""},
	protocol.CodeUnsupportedAlias:               {http.StatusBadRequest, "{action} takes a key id or key ARN, not an alias.", "DescribeKey tells the key id behind an alias."},
	protocol.CodeUnsupportedOrigin:              {http.StatusBadRequest, "Key {id} has origin {origin}; {action} is not possible then.", ""},
	protocol.CodeUnsupportedProtectionLevel:     {http.StatusBadRequest, "ProtectionLevel {value} is not served; SOFTWARE is.", ""},
	protocol.CodeInvalidImportToken:             {http.StatusBadRequest, "The import token is unknown, used, or of another key.", ""},
	protocol.CodeExpiredImportToken:             {http.StatusBadRequest, "The import token expired at {time}.", ""},
	protocol.CodeInvalidKeyMaterial:             {http.StatusBadRequest, "The key material is not usable: {reason}.", ""},
	protocol.CodeMalformedPolicyDocument:        {http.StatusBadRequest, "The policy cannot be read: {reason}.", ""},
	protocol.CodeForbiddenOpened:                {http.StatusBadRequest, "The service is on already.", ""},
	protocol.CodeDryRunOperationError:           {http.StatusPreconditionFailed, "The call would have succeeded (DryRun).", ""},
	protocol.CodeValidationError:                {http.StatusBadRequest, "A parameter is not right: {reason} (DryRun).", ""},
	protocol.CodeAccessDeniedError:              {http.StatusForbidden, "{principal} may not do {action} (DryRun).", ""},
	protocol.CodeRejectedThrottling:             {http.StatusTooManyRequests, "Too many requests: {limit}. Try again after {seconds} s.", "Wait as long as Retry-After says."},
	protocol.CodeServiceUnavailableTemporary:    {http.StatusServiceUnavailable, "This node cannot answer now: {reason}.", "Ask another node, or wait as long as Retry-After says."},
	protocol.CodeInternalFailure:                {http.StatusInternalServerError, "An error inside the service; look for {request id} in its log.", ""},
	protocol.CodeForbiddenExportNotAllowed:      {http.StatusForbidden, "Export to this public key is not allowed: it belongs to no pinned peer region.", ""},

	protocol.CodeNoPermission:                            {http.StatusForbidden, "{principal} may not do {action} on {resource}.", ""},
	protocol.CodeEntityNotExistUser:                      {http.StatusNotFound, "There is no user {name}.", ""},
	protocol.CodeEntityNotExistUserLoginProfile:          {http.StatusNotFound, "User {name} has no login profile.", ""},
	protocol.CodeEntityNotExistUserMFADevice:             {http.StatusNotFound, "User {name} has no MFA device.", ""},
	protocol.CodeEntityNotExistUserAccessKey:             {http.StatusNotFound, "User {name} has no access key {id}.", ""},
	protocol.CodeEntityNotExistUserPolicy:                {http.StatusNotFound, "Policy {policy} is not attached to user {name}.", ""},
	protocol.CodeEntityNotExistPolicy:                    {http.StatusNotFound, "There is no {type} policy {name}.", ""},
	protocol.CodeEntityNotExistPolicyVersion:             {http.StatusNotFound, "Policy {name} has no version {version}.", ""},
	protocol.CodeEntityAlreadyExistsUser:                 {http.StatusConflict, "User {name} exists already.", ""},
	protocol.CodeEntityAlreadyExistsPolicy:               {http.StatusConflict, "Policy {name} exists already.", ""},
	protocol.CodeEntityAlreadyExistsUserPolicy:           {http.StatusConflict, "Policy {policy} is attached to user {name} already.", ""},
	protocol.CodeDeleteConflictUserAccessKey:             {http.StatusConflict, "User {name} still has access keys.", ""},
	protocol.CodeDeleteConflictUserPolicy:                {http.StatusConflict, "User {name} still has policies.", ""},
	protocol.CodeDeleteConflictPolicyUser:                {http.StatusConflict, "Policy {name} is still attached to users.", ""},
	protocol.CodeDeleteConflictPolicyVersion:             {http.StatusConflict, "Policy {name} still has other versions.", ""},
	protocol.CodeDeleteConflictPolicyVersionDefault:      {http.StatusConflict, "Version {version} is the default version.", ""},
	protocol.CodeLimitExceededUser:                       {http.StatusConflict, "The limit of {limit} users is reached.", ""},
	protocol.CodeLimitExceededUserAccessKey:              {http.StatusConflict, "The limit of {limit} access keys a user is reached.", ""},
	protocol.CodeLimitExceededUserPolicy:                 {http.StatusConflict, "The limit of {limit} policies a user is reached.", ""},
	protocol.CodeLimitExceededPolicy:                     {http.StatusConflict, "The limit of {limit} policies is reached.", ""},
	protocol.CodeLimitExceededPolicyVersion:              {http.StatusConflict, "The limit of {limit} versions a policy is reached.", ""},
	protocol.CodeInvalidParameterUserNameInvalidChars:    {http.StatusBadRequest, "UserName has a character that is not allowed.", ""},
	protocol.CodeInvalidParameterUserNameLength:          {http.StatusBadRequest, "UserName must have 1 to 64 characters.", ""},
	protocol.CodeInvalidParameterNewUserNameInvalidChars: {http.StatusBadRequest, "NewUserName has a character that is not allowed.", ""},
	protocol.CodeInvalidParameterNewUserNameLength:       {http.StatusBadRequest, "NewUserName must have 1 to 64 characters.", ""},
	protocol.CodeInvalidParameterPolicyNameInvalidChars:  {http.StatusBadRequest, "PolicyName has a character that is not allowed.", ""},
	protocol.CodeInvalidParameterPolicyNameLength:        {http.StatusBadRequest, "PolicyName must have 1 to 128 characters.", ""},
	protocol.CodeInvalidParameterPolicyType:              {http.StatusBadRequest, "PolicyType must be System or Custom.", ""},
	protocol.CodeInvalidParameterPolicyDocumentLength:    {http.StatusBadRequest, "PolicyDocument is longer than 6144 bytes.", ""},
	protocol.CodeInvalidParameterDescriptionLength:       {http.StatusBadRequest, "Description is too long.", ""},
}
