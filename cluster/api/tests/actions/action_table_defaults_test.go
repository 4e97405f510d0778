package actions_test

import (
	"fmt"
	"strconv"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
)

// An absent or empty parameter takes its default from the action table. The default is itself a valid value.
func TestParameterDefaultsComeFromTheTable(t *testing.T) {
	for _, a := range kmsActions {
		for _, spec := range a.Params {
			if spec.Default == "" {
				continue
			}
			c := &actions.Call{Action: findKMSAction(a.Name)}
			for _, sent := range []wire.Params{nil, {{Name: spec.Name}}} {
				c.Params = sent
				if got := c.Param(spec.Name); got != spec.Default {
					t.Errorf("%s %s is %q, want %q", a.Name, spec.Name, got, spec.Default)
				}
			}
			if want, err := strconv.ParseInt(spec.Default, 10, 64); err == nil && c.IntParam(spec.Name) != want {
				t.Errorf("%s %s is %d, want %d", a.Name, spec.Name, c.IntParam(spec.Name), want)
			}
			if problem := actions.ValueProblem(&spec, spec.Default); problem != "" {
				t.Errorf("the default of %s %s is invalid: %s", a.Name, spec.Name, problem)
			}
			c.Params = wire.Params{{Name: spec.Name, Value: "7"}}
			if c.Param(spec.Name) != "7" || c.IntParam(spec.Name) != 7 {
				t.Errorf("%s %s is %q, or %d as a number; want the 7 that was sent",
					a.Name, spec.Name, c.Param(spec.Name), c.IntParam(spec.Name))
			}
		}
	}
	c := &actions.Call{Action: findKMSAction("CreateKey")}
	if got := fmt.Sprint(c.Param("Description"), c.Param("None"), c.IntParam("Description")); got != "0" {
		t.Errorf(`parameters without a default print as %q; want "0", from two empty strings and a zero`, got)
	}
}
