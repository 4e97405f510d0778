package aws

import (
	"net/http"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto/strictjson"
	"meridian/store/storepb"
)

const (
	headerTarget = "X-Amz-Target"
	targetPrefix = "TrentService."
	jsonType     = "application/x-amz-json-1.1"
	oldJSONType  = "application/x-amz-json-1.0" // sent by Elixir's ExAws; its requests have the same format
	apiVersion   = "2014-11-01"
)

// Values of the Content-Type header. All responses share them, so they must not be modified.
var (
	contentTypeJSON = []string{jsonType}
	contentTypeXML  = []string{"text/xml"}
)

// Config describes the region that serves the API.
type Config struct {
	Enabled bool // otherwise every request gets an error that says so
	Region  string
	Account string // as in Meridian's own ARNs
}

// IsRequest reports whether a request is meant for the AWS API.
func IsRequest(r *http.Request) bool {
	return len(r.Header[headerTarget]) > 0 || strings.HasPrefix(wire.Header(r, "Authorization"), "AWS4-")
}

// Exchange translates one request and its response at a time. Call Parse, Translate and Respond in this order, or Fail
// after any of them.
type Exchange struct {
	cfg     Config
	account string    // the account as AWS clients know it
	local   arnPrefix // of this region's ARNs
	request *wire.Request
	call    *actions.Call
	fields  []strictjson.Field // memory that is reused for the fields of requests and responses
	renamed nameTable          // the fields of the request that became parameters of another name

	state
}

// state is the part of an Exchange that belongs to one request.
type state struct {
	isSTS       bool
	operation   *operation
	name        string // of the operation, if it is one of KMS
	action      string // the action that serves the request
	input       object
	problem     *wire.Error // the first problem with the input or the action's response
	problemType string      // the error type of problem, if its code does not determine that
	// wrongScope is the response if the request turns out not to use a replicated key. See checkScopeRegion.
	wrongScope *wire.Error

	keyPrefix       arnPrefix // of the ARN by which the request names its key
	sourcePrefix    arnPrefix // the same for the source key of ReEncrypt
	algorithm       string    // the encryption or signing algorithm of the key
	sourceAlgorithm string    // the encryption algorithm of the source key of ReEncrypt
	unnamedBlob     []byte    // the ciphertext of a symmetric Decrypt that names no key
	offset          int       // of the first entry that a list operation returns
	limit           int       // the maximum number of entries

	partner *storepb.Pair // set if the request is signed for the partner, and names it in no ARN
	pair    *storepb.Pair // read only for DescribeKey; nil if the region has never been paired

	errorType string // set if the response is an error
}

// NewExchange returns an Exchange that works on request and call, which its owner wipes after each use.
func NewExchange(cfg Config, request *wire.Request, call *actions.Call) *Exchange {
	x := &Exchange{cfg: cfg, account: protocol.AWSAccount(cfg.Account), request: request, call: call}
	x.local = arnPrefix{text: "arn:aws:kms:" + cfg.Region + ":" + x.account + ":", region: cfg.Region}
	return x
}

// Parse reads the body and the unverified claim of r.
func (x *Exchange) Parse(r *http.Request, reserve wire.ReserveFunc) *wire.Error {
	x.state = state{isSTS: len(r.Header[headerTarget]) == 0}
	x.renamed = x.renamed[:0]
	x.request.Begin(r)
	failure := x.checkEnvelope(r)
	if failure != nil {
		return failure
	}
	failure = x.request.ReadBody(wire.MaxBodyBytes, reserve)
	if failure != nil {
		return failure
	}
	// An unknown operation is reported only to an authenticated caller, by Translate.
	if x.isSTS {
		x.operation = stsOperation(x.request.Body)
	} else if name, ok := strings.CutPrefix(wire.Header(r, headerTarget), targetPrefix); ok {
		x.operation = operations[name]
		x.name = name
	}
	if x.operation != nil {
		x.runAs(x.operation.version, x.operation.action)
	}
	return x.readClaim(r)
}

// checkEnvelope checks everything about a request that does not depend on its body or its signature.
func (x *Exchange) checkEnvelope(r *http.Request) *wire.Error {
	mediaType := jsonType
	if x.isSTS {
		mediaType = wire.FormType
	} else if wire.HasContentType(r, oldJSONType) {
		mediaType = oldJSONType
	}
	switch {
	case !x.cfg.Enabled:
		return errUnsupported("The AWS API", "this node does not have the setting aws.enabled")
	case r.TLS == nil:
		return errUnsupported("The AWS API", "it is served only over TLS, because its requests can be replayed")
	case r.Method != http.MethodPost || r.URL.Path != "/" && r.URL.Path != "" || r.URL.RawQuery != "":
		return wire.Malformed("the AWS API takes only POST on the path /, without a query")
	case !wire.HasContentType(r, mediaType):
		return wire.Malformed("the body must be of type " + mediaType)
	}
	return nil
}

// runAs selects the action that serves the request.
func (x *Exchange) runAs(version, action string) {
	x.request.Claim.Version = version
	x.request.Claim.Action = action
	x.action = action
}

// maxEqualCreations is how many CreateKey requests may have the same signature.
const maxEqualCreations = 100

// SignatureUses returns how often a write may be applied with one signature. Equal requests within one second have the
// same signature, and programs do create several keys with equal requests.
func (x *Exchange) SignatureUses() int {
	if x.action == protocol.ActionCreateKey {
		return maxEqualCreations
	}
	return 1
}

// Translate converts an authenticated request into an action and its parameters.
func (x *Exchange) Translate() *wire.Error {
	if x.operation == nil {
		return x.errUnknownOperation()
	}
	x.call.Conventions = actions.Conventions{
		FirstPairVersion:      true,
		DecryptChecksKey:      true,
		DryRunsVerify:         true,
		ReplicaARNs:           true,
		AliasDates:            true,
		Tags:                  actions.TagLimits{PerKey: maxTags, ValueChars: maxTagValueChars},
		KeepsRotationSchedule: true,
	}
	if !x.isSTS {
		x.input = x.parseInput()
		x.takeActionAndVersion()
		x.operation.translate(x)
		x.rejectUnusedFields()
	}
	x.checkScopeRegion()
	x.request.Params.Sort()
	return x.problem
}

// Respond replaces the action's response with that of the AWS operation, and returns its HTTP status. It fails if the
// action's response has no equivalent.
func (x *Exchange) Respond() (status int, _ *wire.Error) {
	out := x.call.Response
	// The copy is in scratch space, which is wiped like the response itself.
	native := x.parseNative(append(x.call.Scratch(len(out.Bytes())), out.Bytes()...))
	switch x.operation {
	case getCallerIdentity:
		out.BeginDocument(wire.XML, "GetCallerIdentityResponse")
	case assumeRoleWithWebIdentity:
		out.BeginDocument(wire.XML, "AssumeRoleWithWebIdentityResponse")
	default:
		out.BeginDocument(wire.JSON, "")
	}
	if x.operation.respond != nil {
		x.operation.respond(x, native, out)
	}
	if x.isSTS {
		out.Object("ResponseMetadata")
		out.Text("RequestId", x.call.RequestID)
		out.End()
	}
	switch {
	case x.problem != nil:
		return 0, x.problem
	case x.errorType != "":
		return http.StatusBadRequest, nil
	}
	out.EndDocument()
	return http.StatusOK, nil
}

// SetHeaders adds the headers of the AWS protocol to a response.
func (x *Exchange) SetHeaders(h http.Header, requestID []string) {
	h["X-Amzn-Requestid"] = requestID
	h["Content-Type"] = contentTypeJSON
	if x.isSTS {
		h["Content-Type"] = contentTypeXML
	} else if x.errorType != "" {
		h["X-Amzn-Errortype"] = []string{x.errorType}
	}
}

// reject records a problem with the request, unless an earlier one is already recorded.
func (x *Exchange) reject(problem *wire.Error) {
	if x.problem == nil {
		x.problem = problem
	}
}

// rejectAs is like reject, for a problem that AWS reports with another type than Meridian's code gives.
func (x *Exchange) rejectAs(errorType string, problem *wire.Error) {
	if x.problem == nil {
		x.problem = problem
		x.problemType = errorType
	}
}
