package daemon

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/access"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

// The reports of three nodes on the use of root's access key are combined. The nodes last saw that key at 3:00, 5:00
// and 4:00, so the last use must be 5:00. They began tracking at 1:00, 2:00 and 0:00, so the result is complete only
// since 2:00. The result must also ignore another user's access key, and name a fourth node, which is down.
func TestRootUseIsGatheredOverNodes(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2027, 1, 1, hour, 0, 0, 0, time.UTC) }
	nodes := []*access.Activity{access.NewActivity(at(1)), access.NewActivity(at(2)), access.NewActivity(at(0))}
	for i, hour := range []int{3, 5, 4} {
		nodes[i].RecordUse("root", at(hour))
		nodes[i].RecordUse("a user's", at(9))
	}
	queryPeers := func(_ context.Context, _ node.Topic, query []byte) (all []node.PeerResponse) {
		for _, n := range nodes {
			response, err := n.HandleQuery(t.Context(), query)
			all = append(all, node.PeerResponse{Answer: response, Err: err})
		}
		return append(all, node.PeerResponse{Node: "n4", Err: errors.New("down")})
	}
	want := &protocol.RootKeyUsage{LastUsed: at(5), KnownSince: at(2), UnreachableNodes: []string{"n4"}}
	if diff := cmp.Diff(want, queryRootUse(t.Context(), queryPeers, []string{"root"})); diff != "" {
		t.Errorf("use of root's access key (-want +got):\n%s", diff)
	}
	nodes = nil
	if got := queryRootUse(t.Context(), queryPeers, []string{"root"}); got != nil {
		t.Errorf("when no node responds: got %+v, want nil", got)
	}
}

func TestOnlyTheLossOfASecretCountsAsDropped(t *testing.T) {
	type keys = []access.RootKey
	old := access.RootKey{ID: "root", Secret: []byte("old")}
	renamed := access.RootKey{ID: "admin", Secret: []byte("old")}
	fresh := access.RootKey{ID: "root", Secret: []byte("new")}
	for _, tc := range []struct {
		name          string
		before, after keys
		want          bool
	}{
		{"unchanged", keys{old}, keys{old}, false},
		{"renamed", keys{old}, keys{renamed}, false},
		{"replaced", keys{old}, keys{fresh}, true},
		{"rotation begins", keys{old}, keys{fresh, old}, false},
		{"rotation ends", keys{fresh, old}, keys{fresh}, true},
		{"rotation is undone", keys{fresh, old}, keys{old}, true},
	} {
		if got := dropsSecret(tc.before, tc.after); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}
