package wire

import (
	"net/http"
	"strings"

	"meridian/cluster/api/protocol"
)

const (
	// V3Algorithm is the one algorithm of V3 that is served.
	V3Algorithm = "ACS3-HMAC-SHA256"
	v3Prefix    = "ACS3-"
)

// readV3 takes the claim out of the headers of a V3 request and checks that it is whole.
func (x *Request) readV3(r *http.Request) *Error {
	c := &x.Claim
	c.Action, c.Version = Header(r, "X-Acs-Action"), Header(r, "X-Acs-Version")
	c.Nonce, c.Timestamp = Header(r, "X-Acs-Signature-Nonce"), Header(r, "X-Acs-Date")
	c.BodyHash = Header(r, "X-Acs-Content-Sha256")
	switch {
	case c.Action == "":
		return Missing("x-acs-action")
	case c.Version == "":
		return Missing("x-acs-version")
	case c.Nonce == "":
		return Missing("x-acs-signature-nonce")
	case c.Timestamp == "":
		return NewError(protocol.CodeIllegalTimestamp)
	}
	if len(r.Header["Authorization"]) != 1 {
		return NewError(protocol.CodeIncompleteSignature, "there are two Authorization headers")
	}
	for _, name := range []string{"Signature", "AccessKeyId"} {
		if _, sent := x.Params.Get(name); sent {
			return NewError(protocol.CodeIncompleteSignature, "parameter "+name+" belongs to V1, the Authorization header to V3")
		}
	}
	algorithm, reason := c.parseAuthorization(r.Header["Authorization"][0])
	if reason == "" {
		reason = x.checkSigned(r)
	}
	switch {
	case algorithm != V3Algorithm:
		return errSignatureMethod(algorithm)
	case reason != "":
		return NewError(protocol.CodeIncompleteSignature, reason)
	case Header(r, "X-Acs-Security-Token") != "":
		return NewError(protocol.CodeInvalidSecurityToken)
	}
	return checkNonceText("x-acs-signature-nonce", c.Nonce)
}

// Header returns the first value of a header in canonical form, without blanks at its ends.
func Header(r *http.Request, key string) string {
	if values := r.Header[key]; len(values) > 0 {
		return strings.Trim(values[0], " \t")
	}
	return ""
}

// parseAuthorization reads "ALGORITHM Credential=ID,SignedHeaders=a;b,Signature=HEX". It returns the algorithm and,
// if the rest cannot be read, why.
func (c *Claim) parseAuthorization(header string) (algorithm, reason string) {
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
			field = &c.Signed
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
	case c.Signed == "":
		return algorithm, "Authorization has no SignedHeaders"
	case c.Signature == "":
		return algorithm, "Authorization has no Signature"
	}
	return algorithm, ""
}

// checkSigned checks the list of signed headers: lower case, sorted, no repeats, each there exactly once, and nothing
// left out that must be signed. It returns what is wrong.
func (x *Request) checkSigned(r *http.Request) string {
	if x.Claim.BodyHash == "" {
		return "header x-acs-content-sha256 is missing"
	}
	acs := 0
	contentType := false
	host := false
	last := ""
	for rest := x.Claim.Signed; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, ";")
		if name <= last {
			return "SignedHeaders is not sorted, or has a name twice"
		}
		last = name
		switch name {
		case "host":
			host = r.Host != ""
			continue
		case "content-type":
			contentType = true
		}
		key, ok := HeaderKey(name)
		if !ok {
			return "SignedHeaders has a name that is not a header in lower case"
		}
		if len(r.Header[key]) != 1 {
			return "header " + Shorten(name) + " is signed and must be there exactly once"
		}
		if strings.HasPrefix(key, "X-Acs-") {
			acs++
		}
	}
	switch {
	case strings.HasSuffix(x.Claim.Signed, ";"):
		return "SignedHeaders ends in a semicolon"
	case !host:
		return "header host must be signed"
	case !contentType && len(x.Body) > 0:
		return "header content-type must be signed when there is a body"
	}
	// Every x-acs- header that was sent is signed if as many are signed as were sent: each of them occurs once.
	for key := range r.Header {
		if strings.HasPrefix(key, "X-Acs-") {
			acs--
		}
	}
	if acs != 0 {
		return "every x-acs- header must be signed"
	}
	return ""
}

// HeaderKey turns the lower-case name of a header into its key in http.Header, without allocating for those that
// clients sign. It refuses names in other case and bytes that no name has.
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
	case "content-type":
		return "Content-Type", true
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
