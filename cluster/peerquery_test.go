package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/clustertest"
)

func TestRecallNamesWhoDoesNotAnswer(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		remember := func(i int) {
			r.Node(i).HandlePeerQuery("t", func(_ context.Context, question []byte) ([]byte, error) {
				return fmt.Appendf(nil, "%s%d", question, i+1), nil
			})
		}
		recalls := func(want string) {
			t.Helper()
			waitFor(t, func() bool {
				var got []string
				for _, said := range r.Node(0).QueryPeers(t.Context(), "t", []byte("q")) {
					got = append(got, fmt.Sprintf("%s=%s,%v", said.Node, said.Answer, said.Err == nil))
				}
				slices.Sort(got)
				return strings.Join(got, " ") == want
			})
		}
		remember(0)
		r.Node(1).HandlePeerQuery("t", func(context.Context, []byte) ([]byte, error) { return nil, errors.New("unreadable") })
		r.Node(2).HandlePeerQuery("other", func(context.Context, []byte) ([]byte, error) { return nil, nil })
		recalls("n1=q1,true n2=,false n3=,false") // the last has none of this topic yet
		remember(1)
		remember(2)
		recalls("n1=q1,true n2=q2,true n3=q3,true")
		r.Kill(2)
		recalls("n1=q1,true n2=q2,true n3=,false")
		release := make(chan struct{})
		defer close(release)
		r.Node(1).HandlePeerQuery("t", func(context.Context, []byte) ([]byte, error) { <-release; return nil, nil })
		recalls("n1=q1,true n2=,false n3=,false")
	})
}
