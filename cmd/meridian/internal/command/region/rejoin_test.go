package region

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/pairing"
)

// Region east was declared lost, and is now merged with its partner again (a rejoin). The command first shows a preview
// with a list of findings. If a finding is a conflict, the rejoin would erase a key that east still has, and the
// command must require --accept-lost-keys. If it is an ordinary change, the command needs no flag.
func TestRejoinRefusesToLoseAKeyWithoutTheFlag(t *testing.T) {
	viewWith := func(kind protocol.FindingKind) rejoinView {
		return rejoinView{Returning: "east", Review: &pairing.Review{Findings: []protocol.PairFinding{{Finding: kind}}}}
	}
	err := new(rejoinFlags).checkLostKeys(viewWith(protocol.FindingConflict))
	if err == nil || !strings.Contains(err.Error(), "--accept-lost-keys") {
		t.Errorf("a conflict gets %v, want a rejection that names the flag", err)
	}
	if err := (&rejoinFlags{acceptLostKeys: true}).checkLostKeys(viewWith(protocol.FindingConflict)); err != nil {
		t.Errorf("an accepted conflict gets %v", err)
	}
	if err := new(rejoinFlags).checkLostKeys(viewWith(protocol.FindingChange)); err != nil {
		t.Errorf("a change gets %v", err)
	}
}
