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
	memories := []*access.Memory{access.NewMemory(at(1)), access.NewMemory(at(2)), access.NewMemory(at(0))}
	for i, hour := range []int{3, 5, 4} {
		memories[i].Used("root", at(hour))
		memories[i].Used("a user's", at(9))
	}
	recall := func(_ context.Context, _ cluster.Topic, question []byte) (all []cluster.Recalled) {
		for _, m := range memories {
			answer, err := m.Answer(t.Context(), question)
			all = append(all, cluster.Recalled{Answer: answer, Err: err})
		}
		return append(all, cluster.Recalled{Node: "n4", Err: errors.New("down")})
	}
	want := &cli.RootUse{LastUsed: at(5), KnownSince: at(2), SilentNodes: []string{"n4"}}
	if diff := cmp.Diff(want, queryRootUse(t.Context(), recall, []string{"root"})); diff != "" {
		t.Error(diff)
	}
	memories = nil
	if got := queryRootUse(t.Context(), recall, []string{"root"}); got != nil {
		t.Errorf("nobody answered, and it says %+v", got)
	}
}
