package protocol

import (
	"crypto/sha256"
	"fmt"
	"regexp"
)

// HostUserPrefix starts the name of each user as which a host calls another region.
const HostUserPrefix = "host."

const maxUserNameBytes = 64

var notInUserName = regexp.MustCompile(`[^A-Za-z0-9._-]`)

// HostUserName returns host.REGION.HOST. If that is not a valid user name, it is shortened and ends with a hash.
func HostUserName(region, host string) string {
	name := HostUserPrefix + region + "." + host
	valid := notInUserName.ReplaceAllString(name, "-")
	if valid == name && len(name) <= maxUserNameBytes {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	suffix := fmt.Sprintf("-%x", sum[:4])
	return valid[:min(len(valid), maxUserNameBytes-len(suffix))] + suffix
}
