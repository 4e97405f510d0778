package actions

import (
	"cmp"
	"math"
	"slices"

	"meridian/cluster/api/wire"
)

// Param returns a parameter's value, or the default from its spec if the value is absent or empty.
func (c *Call) Param(name string) string {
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

// IntParam is like Param for a validated integer parameter. It returns 0 if there is neither a value nor a default.
func (c *Call) IntParam(name string) int64 {
	n, _ := parseDecimal(c.Param(name), math.MaxInt64)
	return n
}

const (
	ParamKeyID = "KeyId"
)

const (
	ParamPolicy     = "Policy"
	ParamPolicyName = "PolicyName"
)

const (
	ParamSourceAlgorithm = "SourceEncryptionAlgorithm"
)

// ParamKeyVersionID names a version of the key in KeyId.
const ParamKeyVersionID = "KeyVersionId"

// ReadBase64 decodes a Base64 parameter into scratch space, which is wiped later. Parameter validation has already
// checked its length.
func (c *Call) ReadBase64(name string) ([]byte, error) {
	text := c.Params.Value(name)
	b, ok := DecodeBase64(c.Scratch(len(text)/4*3), text)
	if !ok {
		return nil, wire.Invalid(name, ReasonNotBase64)
	}
	return b, nil
}

const (
	ParamFrom             = "From"
	ParamTo               = "To"
	ParamTransportVersion = "TransportKeyVersion"
)

// IsSystemPolicy reports whether the request names a system policy. PolicyType is ignored if the action has no such
// parameter.
func (c *Call) IsSystemPolicy() bool {
	isTypeParam := func(p ParamSpec) bool { return p.Name == ParamPolicyType }
	return c.Param(ParamPolicyType) == PolicyTypeSystem && slices.ContainsFunc(c.Action.Params, isTypeParam)
}

// UserName returns the name of the user that the request is about: the parameter UserName, or else the caller's name.
func (c *Call) UserName() string { return cmp.Or(c.Param(ParamUserName), c.Identity.UserName) }

const (
	ParamUserName       = "UserName"
	ParamAccessKeyID    = "UserAccessKeyId"
	ParamStatus         = "Status"
	ParamPolicyType     = "PolicyType"
	ParamPolicyDocument = "PolicyDocument"
	PolicyTypeSystem    = "System"
	PolicyTypeCustom    = "Custom"
)

const (
	ParamWithAccessKeys = "WithAccessKeys"
	ParamApply          = "Apply"
)
