package daemon

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cmd/meridian/internal/cli"
)

// The latest use on any node counts, and that of the root alone; a node that does not answer is named.
func TestRootUseIsGatheredOverNodes(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2027, 1, 1, hour, 0, 0, 0, time.UTC) }
	memories := []*access.Activity{access.NewActivity(at(1)), access.NewActivity(at(2)), access.NewActivity(at(0))}
	for i, hour := range []int{3, 5, 4} {
		memories[i].RecordUse("root", at(hour))
		memories[i].RecordUse("a user's", at(9))
	}
	recall := func(_ context.Context, _ cluster.Topic, question []byte) (all []cluster.PeerResponse) {
		for _, m := range memories {
			answer, err := m.HandleQuery(t.Context(), question)
			all = append(all, cluster.PeerResponse{Answer: answer, Err: err})
		}
		return append(all, cluster.PeerResponse{Node: "n4", Err: errors.New("down")})
	}
	want := &cli.RootKeyUsage{LastUsed: at(5), KnownSince: at(2), UnreachableNodes: []string{"n4"}}
	if diff := cmp.Diff(want, queryRootUse(t.Context(), recall, []string{"root"})); diff != "" {
		t.Errorf("Diff returned %+v; want an empty string", diff)
	}
	memories = nil
	if got := queryRootUse(t.Context(), recall, []string{"root"}); got != nil {
		t.Errorf("nobody answered, and it says %+v; want nil", got)
	}
}
