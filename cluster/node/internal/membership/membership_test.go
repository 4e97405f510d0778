package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"meridian/cluster/membership/roster"
	"meridian/store/storepb"
)

// The nodes serve as soon as the founders are gone from the desired membership, so the first key must exist before.
// The leader must then apply its own change, or it would choose its next step from an outdated state.
func TestFormingEndsOnlyAfterTheFirstKeyExists(t *testing.T) {
	for _, c := range []struct {
		errKey error
		want   []string
	}{
		{nil, []string{"create the key", "propose revision 4 with 0 founders", "wait for index 7"}},
		{errors.New("the node is sealed"), []string{"create the key"}},
	} {
		var got []string
		m := New(Config{
			Propose: func(_ context.Context, c *storepb.Command) (*storepb.Result, error) {
				desired := c.GetSetRoster().Roster
				call := fmt.Sprintf("propose revision %d with %d founders", desired.Revision, len(desired.Founders))
				got = append(got, call)
				return &storepb.Result{Code: storepb.Code_OK, CommandIndex: 7}, nil
			},
			WaitApplied: func(_ context.Context, index uint64) error {
				got = append(got, fmt.Sprint("wait for index ", index))
				return nil
			},
		})
		r := NewReconciler(m, LeaderConfig{Term: t.Context(), CreateFirstKey: func() error {
			got = append(got, "create the key")
			return c.errKey
		}})
		forming := &View{Region: roster.Region{Roster: &storepb.Roster{Revision: 3, Founders: []string{"a:1"}}}}
		if err := r.finishForming(forming); !errors.Is(err, c.errKey) {
			t.Errorf("got the error %v; want %v", err, c.errKey)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("got the calls %q; want %q", got, c.want)
		}
	}
}
