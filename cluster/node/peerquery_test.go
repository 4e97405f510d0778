package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
)

// QueryPeers must return one result for each node. The result is an error if the node is down, or if its handler fails,
// is missing or hangs. The expected results have the form NODE=RESPONSE,SUCCEEDED.
func TestQueryPeersReportsEachPeersResponseOrError(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		register := func(i int) {
			r.Node(i).HandlePeerQuery("t", func(_ context.Context, question []byte) ([]byte, error) {
				return fmt.Appendf(nil, "%s%d", question, i+1), nil
			})
		}
		wantResponses := func(want string) {
			t.Helper()
			waitFor(t, func() bool {
				var got []string
				for _, response := range r.Node(0).QueryPeers(t.Context(), "t", []byte("q")) {
					got = append(got, fmt.Sprintf("%s=%s,%v", response.Node, response.Answer, response.Err == nil))
				}
				slices.Sort(got)
				return strings.Join(got, " ") == want
			})
		}
		register(0)
		r.Node(1).HandlePeerQuery("t", func(context.Context, []byte) ([]byte, error) { return nil, errors.New("unreadable") })
		r.Node(2).HandlePeerQuery("other", func(context.Context, []byte) ([]byte, error) { return nil, nil })
		wantResponses("n1=q1,true n2=,false n3=,false") // n2's handler fails, and n3 has none for this topic.
		register(1)
		register(2)
		wantResponses("n1=q1,true n2=q2,true n3=q3,true")
		r.Kill(2)
		wantResponses("n1=q1,true n2=q2,true n3=,false")
		release := make(chan struct{})
		defer close(release)
		r.Node(1).HandlePeerQuery("t", func(context.Context, []byte) ([]byte, error) { <-release; return nil, nil })
		wantResponses("n1=q1,true n2=,false n3=,false") // n2's handler hangs, and n3 is down.
	})
}

// A cached key is shared between reads, so a different pointer shows that a node has read the key from its file again.
func TestEvictKeyQueryReachesTheCacheOfEveryNode(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		id, err := clustertest.CreateKey(t.Context(), r.Node(0), regionName)
		if err != nil {
			t.Fatal(err)
		}
		read := func(i int) (k *store.Key) {
			err := r.Node(i).Read(t.Context(), func(v *store.View) (err error) {
				k, err = v.Key(id)
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			return k
		}
		for query, wantEvicted := range map[string]bool{id.String(): true, "no id": false} {
			cached := []*store.Key{read(0), read(1), read(2)}
			for _, response := range r.Node(0).QueryPeers(t.Context(), node.EvictKeyTopic, []byte(query)) {
				if (response.Err == nil) != wantEvicted {
					t.Errorf("query %q: %s returned %v, want success: %t", query, response.Node, response.Err, wantEvicted)
				}
			}
			for i, before := range cached {
				if isEvicted := read(i) != before; isEvicted != wantEvicted {
					t.Errorf("query %q: node %d has evicted the key: %t, want %t", query, i, isEvicted, wantEvicted)
				}
			}
		}
	})
}
