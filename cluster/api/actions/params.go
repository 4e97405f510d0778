package actions

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"meridian/cluster/api/internal/wire"
)

// Names of the parameters that this package reads or audits, or that several groups of actions share.
const (
	ParamKeyID           = "KeyId"
	ParamKeyVersionID    = "KeyVersionId"
	ParamPolicy          = "Policy"                    // a key policy
	ParamSourceAlgorithm = "SourceEncryptionAlgorithm" // set if ReEncrypt's source key is asymmetric

	ParamUserName       = "UserName"
	ParamAccessKeyID    = "UserAccessKeyId"
	ParamStatus         = "Status"
	ParamPolicyName     = "PolicyName"
	ParamPolicyType     = "PolicyType"
	ParamPolicyDocument = "PolicyDocument"
	ParamIssuer         = "Issuer"
	ParamSubject        = "Subject"

	ParamFrom             = "From" // the source region of a transfer
	ParamTo               = "To"   // its destination region
	ParamTransportVersion = "TransportKeyVersion"
	ParamWithAccessKeys   = "WithAccessKeys"
	ParamApply            = "Apply"
)

// The values of the parameter PolicyType.
const (
	PolicyTypeSystem = "System"
	PolicyTypeCustom = "Custom"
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

// ReadBase64 decodes a Base64 parameter into scratch space, which is wiped later. Parameter validation has already
// checked its length.
func (c *Call) ReadBase64(name string) ([]byte, error) {
	return c.decodeParam(name, c.Params.Value(name))
}

// CiphertextBase64 returns the text of a parameter of TypeBlob, without a trailing line end. Alibaba Cloud's samples of
// envelope encryption store a ciphertext as a line of a file, and send the whole line.
func (c *Call) CiphertextBase64(name string) string {
	return strings.TrimRight(c.Params.Value(name), "\r\n")
}

// ReadCiphertext is like ReadBase64 for a parameter of TypeBlob. The caller checks the length.
func (c *Call) ReadCiphertext(name string) ([]byte, error) {
	return c.decodeParam(name, c.CiphertextBase64(name))
}

func (c *Call) decodeParam(name, text string) ([]byte, error) {
	b, ok := DecodeBase64(c.Scratch(len(text)/4*3), text)
	if !ok {
		return nil, wire.Invalid(name, ReasonNotBase64)
	}
	return b, nil
}

// IsSystemPolicy reports whether the request names a system policy. PolicyType is ignored if the action has no such
// parameter.
func (c *Call) IsSystemPolicy() bool {
	isTypeParam := func(p ParamSpec) bool { return p.Name == ParamPolicyType }
	return c.Param(ParamPolicyType) == PolicyTypeSystem && slices.ContainsFunc(c.Action.Params, isTypeParam)
}

// UserName returns the name of the user that the request is about: the parameter UserName, or else the caller's name.
func (c *Call) UserName() string { return cmp.Or(c.Param(ParamUserName), c.Identity.UserName) }
