package user

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// `user end-sessions --all` is denied for every user. The error must name each user who may still have sessions. One is
// "pod", because a workload can log in as that user. The other is "hidden", because the caller may not see whether a
// workload can. The user "plain" must not be named, because no workload can log in as that user.
func TestEndingAllSessionsNamesEachFailure(t *testing.T) {
	newScriptedRegion(t, map[string]string{
		protocol.ActionDescribeUsers: `{"Users":{"User":[{"UserName":"hidden","Withheld":["ram:ListAccessKeys"]},` +
			`{"UserName":"plain"},{"UserName":"pod","TrustedSubjects":{"Subject":["a:b"]}}]}}`,
		protocol.ActionEndUserSessions: denied,
	})
	stdout, _, err := runLine("user end-sessions --all --yes --reason r")
	if clierr.ExitCode(err) != clierr.ExitDenied || stdout != "" {
		t.Fatalf("got the output %q and the error %v, want only a denial", stdout, err)
	}
	for user, want := range map[string]bool{"hidden": true, "plain": false, "pod": true} {
		if got := strings.Contains(err.Error(), "user "+user+" may be left"); got != want {
			t.Errorf("the error names user %s: %t, want %t: %v", user, got, want, err)
		}
	}
}
