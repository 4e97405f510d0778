package aws

import (
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/awspolicy"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto/strictjson"
	"meridian/store/policy"
)

// policyName is the name of a key's only policy.
const policyName = "default"

func translateGetKeyPolicy(x *Exchange) {
	translateKeyOnly(x)
	x.takePolicyName()
	x.call.Conventions.ShowsAWSPolicy = true
}

func respondGetKeyPolicy(_ *Exchange, native object, out *wire.Response) {
	out.Text(actions.ParamPolicy, native.text(actions.ParamPolicy))
	out.Text(actions.ParamPolicyName, policyName)
}

func translatePutKeyPolicy(x *Exchange) {
	translateKeyOnly(x)
	x.takePolicyName()
	if !x.passPolicy() {
		x.reject(wire.Missing(actions.ParamPolicy))
	}
}

func (x *Exchange) takePolicyName() {
	if name := x.takeOr(actions.ParamPolicyName, strictjson.String, policyName); name != policyName {
		x.reject(wire.NewError(protocol.CodeForbiddenResourceNotFound, "policy", actions.Quoted(wire.Truncate(name))))
	}
}

// passPolicy makes the translation of a key policy, if the request has one, a parameter of the action.
func (x *Exchange) passPolicy() (found bool) {
	x.call.Conventions.AllowsLockout = x.takeOr("BypassPolicyLockoutSafetyCheck", strictjson.Boolean, "false") == "true"
	document, found := x.take(actions.ParamPolicy, strictjson.String)
	if !found {
		return false
	}
	maxBytes := int(actions.KeyPolicyParam.Max)
	if len(document) > maxBytes {
		x.reject(wire.NewError(protocol.CodeRejectedLimitExceeded, maxBytes, "bytes in a key policy"))
		return true
	}
	translation, err := awspolicy.Translate(strings.Clone(document), x.policyKey()) // the request's buffer is wiped
	switch {
	case err != nil:
		x.reject(wire.NewError(protocol.CodeMalformedPolicyDocument, err.Error()).
			WithCause(actions.ParamPolicy, "it is not a key policy that Meridian can translate"))
	case len(translation.Policy) > maxBytes:
		x.reject(wire.NewError(protocol.CodeRejectedLimitExceeded, maxBytes, "bytes in the translation of a key policy"))
	default:
		x.set(actions.ParamPolicy, translation.Policy)
		x.call.Conventions.AWSPolicy = translation
	}
	return true
}

// policyKey describes the key whose policy the request sets.
func (x *Exchange) policyKey() awspolicy.Key {
	key := awspolicy.Key{Regions: []policy.Naming{{Region: x.cfg.Region, Account: x.cfg.Account}}}
	for _, param := range x.request.Params {
		if param.Name == actions.ParamKeyID {
			key.ID = param.Value[strings.LastIndexByte(param.Value, '/')+1:]
		}
	}
	pair, err := x.call.ReadPair(x.request.HTTP.Context())
	if err != nil {
		x.reject(x.call.Failure(err))
	} else if pair.ServesPartnerName() {
		key.Regions = append(key.Regions, actions.PartnerNaming(pair))
	}
	return key
}

// translateSinglePage reads a request for a list of a key that never has a second page.
func translateSinglePage(x *Exchange) {
	translateKeyOnly(x)
	x.takeLimit()
	if _, found := x.take("Marker", strictjson.String); found {
		x.reject(errInvalidMarker())
	}
}

func respondListKeyPolicies(_ *Exchange, _ object, out *wire.Response) {
	out.Array("PolicyNames")
	out.ItemText(policyName)
	out.EndArray()
	writeMarker(out, "")
}

func translateListGrants(x *Exchange) {
	translateSinglePage(x)
	for _, filter := range []string{"GrantId", "GranteePrincipal", "GranteeServicePrincipal"} {
		x.take(filter, strictjson.String) // no filter changes an empty list
	}
}

func respondListGrants(_ *Exchange, _ object, out *wire.Response) {
	out.Array("Grants")
	out.EndArray()
	writeMarker(out, "")
}
