package auth

import (
	"crypto/sha256"
	"net/http"
	"strings"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// V4Window is the maximum skew between the timestamp of an AWS request and the node's clock. It is shorter than
// NonceWindow, because such a request has no nonce and can be replayed for this long.
const V4Window = 5 * time.Minute

const v4TimeLayout = "20060102T150405Z"

// writeV4 writes the string to sign of AWS Signature Version 4. The canonical request must already have been written to
// e.digest.
func (e *signer) writeV4(c *wire.Claim) {
	for _, line := range [...]string{wire.V4Algorithm, c.Timestamp, c.Scope} {
		e.writeRaw(line)
		e.writeRaw("\n")
	}
	e.writeHex(e.digest.Sum(e.sum[:0]))
	e.flush()
}

// writeCanonicalV4 writes the canonical request of a POST to / without a query. It hashes the body itself, so a request
// that leaves its body unsigned does not verify.
func (e *signer) writeCanonicalV4(x *wire.Request) {
	e.writeRaw("POST\n/\n\n")
	for name := range strings.SplitSeq(x.Claim.SignedHeaders, ";") {
		e.writeRaw(name)
		e.writeRaw(":")
		e.writeHeaderV4(x.HTTP, name)
		e.writeRaw("\n")
	}
	e.writeRaw("\n")
	e.writeRaw(x.Claim.SignedHeaders)
	e.writeRaw("\n")
	sum := sha256.Sum256(x.Body)
	e.writeHex(sum[:])
	e.flush()
}

// writeHeaderV4 writes the values of a header, joined by commas, with each run of spaces reduced to one.
func (e *signer) writeHeaderV4(r *http.Request, name string) {
	if name == "host" {
		e.writeRaw(r.Host)
		return
	}
	key, _ := wire.HeaderKey(name) // the claim has been checked
	for i, value := range r.Header[key] {
		if i > 0 {
			e.writeRaw(",")
		}
		value = strings.Trim(value, " \t")
		for {
			before, after, found := strings.Cut(value, "  ")
			e.writeRaw(before)
			if !found {
				break
			}
			e.writeRaw(" ")
			value = strings.TrimLeft(after, " ")
		}
	}
}

// equalLowerHex is like equalHex, but accepts only lower case. A signature is the nonce of an AWS write, so it must
// have a single spelling.
func equalLowerHex(mac []byte, text string) bool {
	return equalHex(mac, text) && !strings.ContainsAny(text, "ABCDEF")
}

// checkTimeV4 is like checkTime for an AWS request.
func checkTimeV4(text string, now time.Time) (time.Time, *wire.Error) {
	timestamp, err := time.Parse(v4TimeLayout, text)
	if err != nil || len(text) != len(v4TimeLayout) {
		failure := wire.NewError(protocol.CodeInvalidTimeStampFormat)
		failure.Message = "The timestamp in X-Amz-Date or Date must have the format " + v4TimeLayout + "."
		return time.Time{}, failure
	}
	if now.Sub(timestamp).Abs() > V4Window {
		failure := wire.NewError(protocol.CodeInvalidTimeStampExpired)
		// Some SDKs correct their clock when a message starts like this.
		failure.Message = "Signature expired: the timestamp differs by more than 5 minutes from the clock of this node (" +
			now.UTC().Format(v4TimeLayout) + ")."
		return timestamp, failure
	}
	return timestamp, nil
}

// errV4NotAllowed rejects an access key that is restricted to requests which cannot be replayed or weakened.
func errV4NotAllowed(accessKeyID string) *wire.Error {
	failure := wire.NewError(protocol.CodeInvalidSignatureMethod)
	failure.Message = "Access key " + accessKeyID + " is restricted to V3 signatures, so it cannot use the AWS API."
	failure.Recommend = ""
	return failure
}
