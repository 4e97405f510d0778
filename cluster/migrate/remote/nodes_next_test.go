package remote

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"meridian/cluster/api/client"
)

// If a node is unavailable, a call tries the next node within the same attempt. If a node throttles the call, the
// attempt ends without trying another node.
func TestCallFailsOverToTheNextNode(t *testing.T) {
	gone := errors.New("connection refused")
	down := &client.Error{Status: http.StatusServiceUnavailable, Code: "ServiceUnavailableTemporary"}
	fails := &client.Error{Status: http.StatusInternalServerError, Code: "InternalFailure"}
	later := &client.Error{Status: http.StatusTooManyRequests, Code: "Rejected.Throttling"}
	for name, c := range map[string]struct {
		responses []error // the result that each node returns, in order
		asked     int
		err       error // nil if the last node that was tried succeeded
	}{
		"the first responds":     {[]error{nil, nil, nil}, 1, nil},
		"the first is gone":      {[]error{gone, nil, nil}, 2, nil},
		"the first is down":      {[]error{down, nil, nil}, 2, nil},
		"the first fails":        {[]error{fails, nil, nil}, 2, nil},
		"two are gone":           {[]error{gone, down, nil}, 3, nil},
		"all are gone":           {[]error{gone, gone, gone}, 3, gone},
		"the first throttles":    {[]error{later, nil, nil}, 1, later},
		"the second throttles":   {[]error{gone, later, nil}, 2, later},
		"each fails differently": {[]error{gone, fails, down}, 3, fails},
	} {
		t.Run(name, func(t *testing.T) {
			r := testRegion(t, time.Second, "http://127.0.0.1:1", "http://127.0.0.1:2", "http://127.0.0.1:3")
			var asked []int
			err := r.tryNodes(t.Context(), func(node int) (string, error) {
				asked = append(asked, node)
				return "", c.responses[node]
			})
			if want := []int{0, 1, 2}[:c.asked]; !slices.Equal(asked, want) {
				t.Errorf("tried the nodes %v, want %v", asked, want)
			}
			if c.err == nil && err != nil || c.err != nil && !errors.Is(err, c.err) {
				t.Errorf("got %v, want %v", err, c.err)
			}
		})
	}
}
