package clockguard

import (
	"testing"
	"time"
)

func TestMajorityOffset(t *testing.T) {
	const hour, past = time.Hour, Tolerance + time.Millisecond
	type offsets = []time.Duration
	for name, tc := range map[string]struct {
		offsets offsets
		quorum  int
		want    time.Duration
		wantOK  bool
	}{
		"a single node":            {offsets{0}, 1, 0, true},
		"no voter responds":        {nil, 2, 0, false},
		"another node is wrong":    {offsets{0, -hour, time.Second}, 2, 0, true},
		"this node is ahead":       {offsets{0, -hour, -hour}, 2, -hour, true},
		"behind by the tolerance":  {offsets{0, Tolerance, Tolerance}, 2, 0, true},
		"ahead by the tolerance":   {offsets{0, -Tolerance, -Tolerance}, 2, 0, true},
		"behind by more":           {offsets{0, past, past}, 2, past, true},
		"ahead by more":            {offsets{0, -past, -past}, 2, -past, true},
		"the others barely agree":  {offsets{0, hour, hour - Tolerance}, 2, hour, true},
		"the others disagree":      {offsets{0, hour, hour - past}, 2, 0, false},
		"one of three is down":     {offsets{0, hour}, 2, 0, false},
		"two of five are wrong":    {offsets{hour, 0, hour, 0, hour}, 3, hour, true},
		"four voters split evenly": {offsets{0, 0, hour, hour}, 3, 0, false},
		"this node does not vote":  {offsets{hour}, 1, hour, true},
	} {
		if got, ok := majorityOffset(tc.offsets, tc.quorum); got != tc.want || ok != tc.wantOK {
			t.Errorf("%s: got %v, %v; want %v, %v", name, got, ok, tc.want, tc.wantOK)
		}
	}
}
