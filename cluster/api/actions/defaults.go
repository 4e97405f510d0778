package actions

import "math"

// param returns a parameter's value, or the default from its spec if the value is absent or empty.
func (c *Call) param(name string) string {
	if v := c.Params.Value(name); v != "" {
		return v
	}
	for i := range c.Action.Params {
		if spec := &c.Action.Params[i]; spec.Name == name {
			return spec.Default
		}
	}
	return ""
}

// intParam is like Param for a validated integer parameter. It returns 0 if there is neither a value nor a default.
func (c *Call) intParam(name string) int64 {
	n, _ := parseDecimal(c.param(name), math.MaxInt64)
	return n
}
