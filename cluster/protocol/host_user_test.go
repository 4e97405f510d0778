package protocol

import (
	"regexp"
	"strings"
	"testing"
)

// HostUserName builds a user name from a region and a host name. Different hosts must get different valid names, even
// if their names are too long or have characters that a user name cannot have.
func TestHostUserNamesAreValidAndDistinct(t *testing.T) {
	valid := regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)
	longest := strings.Repeat("n", maxUserNameBytes-len("host.east."))
	if got, want := HostUserName("east", longest), "host.east."+longest; got != want {
		t.Errorf("the longest name that fits is %q, want %q", got, want)
	}
	seen := map[string]bool{}
	for _, host := range [][2]string{
		{"a-b", "c"}, {"a", "b-c"},
		{"east", longest}, {"east", longest + "1"}, {"east", longest + "2"},
		{"east", "my pc"}, {"east", "my-pc"}, {"east", "主机"},
		{strings.Repeat("r", 63), "n1"}, {strings.Repeat("r", 63), "n2"},
	} {
		name := HostUserName(host[0], host[1])
		if !valid.MatchString(name) || seen[name] {
			t.Errorf("host %q gets the user name %q, which is invalid or taken", host, name)
		}
		seen[name] = true
	}
}
