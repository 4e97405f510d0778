package wire

import (
	"slices"
	"strings"

	"meridian/cluster/protocol"
)

// claimPart is a parameter or header that every signed request has. Its value is empty if it is missing.
type claimPart struct{ name, value string }

// checkComplete returns the error for the first missing part. Its message also names the other missing parts, so that
// a caller who builds a request by hand need not discover them one at a time.
func checkComplete(parts []claimPart) *Error {
	first := slices.IndexFunc(parts, func(part claimPart) bool { return part.value == "" })
	if first < 0 {
		return nil
	}
	e := errMissingPart(parts[first].name)
	var others []string
	for _, part := range parts[first+1:] {
		if part.value == "" {
			others = append(others, part.name)
		}
	}
	if len(others) > 0 {
		e.Message += " The request also lacks " + strings.Join(others, ", ") + "."
	}
	e.Recommend = "Every request must be signed: see docs/guides/http.md."
	return e
}

// errMissingPart returns the error with the code that Alibaba Cloud uses for a missing part.
func errMissingPart(name string) *Error {
	switch name {
	case "Timestamp", "x-acs-date":
		return NewError(protocol.CodeIllegalTimestamp)
	case "Signature":
		return NewError(protocol.CodeIncompleteSignature, "the Signature parameter is missing")
	}
	return Missing(name)
}
