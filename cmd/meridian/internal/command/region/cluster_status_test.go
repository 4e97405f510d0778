package region

import (
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/kms"
)

func TestReplacingIsAdvisedWhereItCanWork(t *testing.T) {
	for second, want := range map[bool]string{true: "join TOKEN --replace c\n", false: "Start the other voters, or query one of them. If quorum is permanently lost, run: meridian recover\n"} {
		var said strings.Builder
		writeAdvice(&said, &kms.Members{Nodes: []kms.Member{
			{ID: "a", Role: "voter", Reachable: true}, {ID: "b", Role: "voter", Reachable: second}, {ID: "c", Role: "voter"}, {ID: "d", Role: "non-voter", Reachable: true},
		}})
		if !strings.HasSuffix(said.String(), want) {
			t.Errorf("want %q at the end of:%s", want, &said)
		}
	}
}
