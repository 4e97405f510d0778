package policy

import "testing"

func TestUnsupportedConditionHoldsOnlyInADeny(t *testing.T) {
	for _, operator := range []string{"StringEquals", "StringNotEquals", "ForAllValues:StringEquals", "Unknown"} {
		for _, inDeny := range []bool{false, true} {
			c := newCondition(operator, "acs:Unknown", []string{"value"}, inDeny)
			if got := c.Holds(decrypt()); got != inDeny {
				t.Errorf("%s, in a Deny %t: holds is %t", operator, inDeny, got)
			}
		}
	}
}
