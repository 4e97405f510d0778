package aws

import (
	"net/http"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// readClaim fills in the request's claim from its Signature Version 4 headers, and checks that the claim is complete.
func (x *Exchange) readClaim(r *http.Request) *wire.Error {
	c := &x.request.Claim
	x.request.V4 = true
	if len(r.Header["Authorization"]) == 0 {
		return wire.Missing("Authorization")
	}
	algorithm, reason := c.ParseAuthorization(wire.Header(r, "Authorization"))
	if algorithm != wire.V4Algorithm {
		return wire.NewError(protocol.CodeIncompleteSignature, "the only supported algorithm is "+wire.V4Algorithm)
	}
	c.Timestamp = wire.Header(r, dateHeader(r))
	c.SessionToken = wire.Header(r, "X-Amz-Security-Token")
	c.Nonce = c.Signature // a write is applied once for each signature
	if reason == "" {
		reason = x.readScope()
	}
	if reason == "" {
		reason = x.checkSignedHeaders(r)
	}
	if reason != "" {
		return wire.NewError(protocol.CodeIncompleteSignature, reason)
	}
	return nil
}

// dateHeader returns the name of the header with the request's timestamp. X-Amz-Date takes precedence, because a proxy
// or an HTTP library may add a Date of its own.
func dateHeader(r *http.Request) string {
	if len(r.Header["X-Amz-Date"]) == 0 && len(r.Header["Date"]) > 0 {
		return "Date"
	}
	return "X-Amz-Date"
}

// readScope splits the credential, ACCESSKEY/DATE/REGION/SERVICE/aws4_request, and returns its problem or "".
func (x *Exchange) readScope() string {
	c := &x.request.Claim
	c.AccessKeyID, c.Scope, _ = strings.Cut(c.AccessKeyID, "/")
	date, rest, _ := strings.Cut(c.Scope, "/")
	region, ending, _ := strings.Cut(rest, "/")
	wantEnding := "kms/aws4_request"
	if x.isSTS {
		wantEnding = "sts/aws4_request"
	}
	switch {
	case ending != wantEnding || region == "" || len(c.Scope) > maxScopeBytes:
		return "Credential must have the form ACCESSKEY/DATE/REGION/" + wantEnding
	case len(date) != len("20060102") || !strings.HasPrefix(c.Timestamp, date):
		return "Credential must have the date of the header " + dateHeader(x.request.HTTP) + ", as in 20060102T150405Z"
	}
	return ""
}

// maxScopeBytes is more than the scope of any region needs.
const maxScopeBytes = 128

// checkSignedHeaders returns the problem with the list of signed headers, or "". The names must be sorted and unique,
// and must include the headers that determine the request's effect.
func (x *Exchange) checkSignedHeaders(r *http.Request) string {
	var signsHost, signsDate, signsTarget bool
	previous := ""
	for name := range strings.SplitSeq(x.request.Claim.SignedHeaders, ";") {
		key, ok := wire.HeaderKey(name)
		if !ok || name <= previous {
			return "SignedHeaders must list lower-case header names in sorted order"
		}
		previous = name
		switch name {
		case "host":
			signsHost = true
		case "x-amz-date", "date":
			signsDate = signsDate || key == dateHeader(r) && len(r.Header[key]) == 1
		case "x-amz-target":
			signsTarget = len(r.Header[key]) == 1
		}
	}
	if !signsHost || !signsDate || !signsTarget && !x.isSTS {
		return "the headers host, x-amz-date or else date, and, for KMS, x-amz-target must each be sent once and signed"
	}
	return ""
}

// checkScopeRegion requires that the request was signed for this region or its partner. Clients take the region from a
// key's ARN, so a request may also be signed for the region of that ARN. The action then decides whether it serves a
// request for another region; see actions.Conventions. A Decrypt that names no key is treated as if it named its
// ciphertext's key by an ARN of the region for which it is signed.
func (x *Exchange) checkScopeRegion() {
	_, rest, _ := strings.Cut(x.request.Claim.Scope, "/")
	region, _, _ := strings.Cut(rest, "/")
	x.call.Conventions.SignedFor = region
	if region == x.cfg.Region || region == x.keyPrefix.region || region == x.sourcePrefix.region {
		return
	}
	pair, err := x.call.ReadPair(x.request.HTTP.Context())
	if err != nil {
		x.reject(x.call.Failure(err))
		return
	}
	if pair.ServesPartnerName() && region == pair.Partner {
		x.partner = pair
		return
	}
	failure := wire.NewError(protocol.CodeSignatureDoesNotMatch)
	failure.Message = "The request is signed for the region " + wire.Truncate(region) +
		", but this is " + x.cfg.Region + "."
	failure.Recommend = "Set AWS_REGION=" + x.cfg.Region + "."
	blob, err := crypto.ParseBlob(x.unnamedBlob)
	if err != nil {
		x.reject(failure)
		return
	}
	x.setKey(actions.ParamKeyID, protocol.AWSKeyARN(region, x.cfg.Account, blob.KeyID.String()))
	x.wrongScope = failure
}
