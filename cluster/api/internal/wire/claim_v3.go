package wire

import (
	"net/http"
	"strings"

	"meridian/cluster/protocol"
)

const (
	// V3Algorithm is the only supported algorithm of signature scheme V3.
	V3Algorithm = "ACS3-HMAC-SHA256"
	v3Prefix    = "ACS3-"
)

// readClaimV3 fills x.Claim from the headers of a V3 request and checks that the claim is complete.
func (x *Request) readClaimV3(r *http.Request) *Error {
	c := &x.Claim
	c.Action = Header(r, "X-Acs-Action")
	c.Version = Header(r, "X-Acs-Version")
	c.Nonce = Header(r, "X-Acs-Signature-Nonce")
	c.Timestamp = Header(r, "X-Acs-Date")
	c.BodyHash = Header(r, "X-Acs-Content-Sha256")
	c.SessionToken = Header(r, "X-Acs-Security-Token")
	err := checkComplete([]claimPart{
		{"x-acs-action", c.Action},
		{"x-acs-version", c.Version},
		{"x-acs-signature-nonce", c.Nonce},
		{"x-acs-date", c.Timestamp},
	})
	if err != nil {
		return err
	}
	if len(r.Header["Authorization"]) != 1 {
		return NewError(protocol.CodeIncompleteSignature, "there are two Authorization headers")
	}
	for _, name := range []string{"Signature", "AccessKeyId"} {
		if _, sent := x.Params.Get(name); sent {
			return NewError(protocol.CodeIncompleteSignature,
				"parameter "+name+" is for V1 signatures, but the Authorization header is for V3")
		}
	}
	algorithm, reason := c.ParseAuthorization(r.Header["Authorization"][0])
	if reason == "" {
		reason = x.checkSignedHeaders(r)
	}
	switch {
	case algorithm != V3Algorithm:
		return errSignatureMethod(algorithm)
	case reason != "":
		return NewError(protocol.CodeIncompleteSignature, reason)
	}
	return validateNonce("x-acs-signature-nonce", c.Nonce)
}

// Header returns the first value of a header, without surrounding spaces and tabs. key must be in canonical form.
func Header(r *http.Request, key string) string {
	if values := r.Header[key]; len(values) > 0 {
		return strings.Trim(values[0], " \t")
	}
	return ""
}

// ParseAuthorization parses "ALGORITHM Credential=ID,SignedHeaders=a;b,Signature=HEX" into c. It returns the algorithm
// and, if the rest is malformed, the reason.
func (c *Claim) ParseAuthorization(header string) (algorithm, reason string) {
	algorithm, rest, _ := strings.Cut(header, " ")
	for rest != "" {
		var part string
		part, rest, _ = strings.Cut(rest, ",")
		name, value, _ := strings.Cut(strings.Trim(part, " \t"), "=")
		var field *string
		switch name {
		case "Credential":
			field = &c.AccessKeyID
		case "SignedHeaders":
			field = &c.SignedHeaders
		case "Signature":
			field = &c.Signature
		default:
			return algorithm, "Authorization has a part that is not Credential, SignedHeaders or Signature"
		}
		if *field != "" {
			return algorithm, "Authorization has " + name + " twice"
		}
		*field = value
	}
	switch {
	case c.AccessKeyID == "":
		return algorithm, "Authorization has no Credential"
	case c.SignedHeaders == "":
		return algorithm, "Authorization has no SignedHeaders"
	case c.Signature == "":
		return algorithm, "Authorization has no Signature"
	}
	return algorithm, ""
}

// checkSignedHeaders validates the SignedHeaders list and returns the problem, or "" if there is none. The names must
// be in lower case, sorted and unique, and the request must have each header exactly once. The list must include host,
// every x-acs- header, and content-type if there is a body.
func (x *Request) checkSignedHeaders(r *http.Request) string {
	if x.Claim.BodyHash == "" {
		return "header x-acs-content-sha256 is missing"
	}
	acsHeaders := 0
	contentTypeSigned := false
	hostSigned := false
	previous := ""
	for rest := x.Claim.SignedHeaders; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, ";")
		if name <= previous {
			return "SignedHeaders is not sorted, or has a name twice"
		}
		previous = name
		switch name {
		case "host":
			hostSigned = r.Host != ""
			continue
		case "content-type":
			contentTypeSigned = true
		}
		key, ok := HeaderKey(name)
		if !ok {
			return "SignedHeaders has an entry that is not a lower-case header name"
		}
		if len(r.Header[key]) != 1 {
			return "header " + Truncate(name) + " is signed and must appear exactly once"
		}
		if strings.HasPrefix(key, "X-Acs-") {
			acsHeaders++
		}
	}
	switch {
	case strings.HasSuffix(x.Claim.SignedHeaders, ";"):
		return "SignedHeaders ends in a semicolon"
	case !hostSigned:
		return "header host must be signed"
	case !contentTypeSigned && len(x.Body) > 0:
		return "header content-type must be signed when there is a body"
	}
	// Each signed header occurs exactly once, so equal counts mean that every x-acs- header is signed.
	for key := range r.Header {
		if strings.HasPrefix(key, "X-Acs-") {
			acsHeaders--
		}
	}
	if acsHeaders != 0 {
		return "every x-acs- header must be signed"
	}
	return ""
}

// HeaderKey converts a lower-case header name to its key in http.Header. It does not allocate for the headers that
// clients usually sign. It returns false if the name is empty or has a byte other than a-z, 0-9, "-", "_" and ".".
func HeaderKey(name string) (string, bool) {
	switch name {
	case "x-acs-action":
		return "X-Acs-Action", true
	case "x-acs-version":
		return "X-Acs-Version", true
	case "x-acs-date":
		return "X-Acs-Date", true
	case "x-acs-signature-nonce":
		return "X-Acs-Signature-Nonce", true
	case "x-acs-content-sha256":
		return "X-Acs-Content-Sha256", true
	case "x-acs-credentials-provider":
		return "X-Acs-Credentials-Provider", true
	case "x-acs-accesskey-id":
		return "X-Acs-Accesskey-Id", true
	case "x-acs-security-token":
		return "X-Acs-Security-Token", true
	case "x-amz-security-token":
		return "X-Amz-Security-Token", true
	case "content-type":
		return "Content-Type", true
	case "x-amz-date":
		return "X-Amz-Date", true
	case "x-amz-target":
		return "X-Amz-Target", true
	case "content-length":
		return "Content-Length", true
	case "amz-sdk-invocation-id":
		return "Amz-Sdk-Invocation-Id", true
	case "amz-sdk-request":
		return "Amz-Sdk-Request", true
	}
	for _, c := range []byte(name) {
		switch {
		case c >= 'a' && c <= 'z', c >= '0' && c <= '9', c == '-', c == '_', c == '.':
		default:
			return "", false
		}
	}
	return http.CanonicalHeaderKey(name), name != ""
}
