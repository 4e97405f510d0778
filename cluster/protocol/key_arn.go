package protocol

import "strings"

// WithoutRegion returns the key id or alias in a key ARN or alias ARN. Unlike the ARN, it also names the key's replica
// in another region. Any other text is returned unchanged.
func WithoutRegion(keyRef string) string {
	fields := strings.SplitN(keyRef, ":", 5) // acs:kms:REGION:ACCOUNT:RESOURCE
	if len(fields) < 5 || fields[0] != "acs" || fields[1] != "kms" {
		return keyRef
	}
	resource := fields[4]
	if strings.HasPrefix(resource, "alias/") {
		return resource
	}
	if id, ok := strings.CutPrefix(resource, "key/"); ok && !strings.Contains(id, "/") {
		return id
	}
	return keyRef
}
