package aws

import (
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto/strictjson"
)

const (
	fieldAliasName = "AliasName"
	fieldTargetKey = "TargetKeyId"

	reservedAliasPrefix = "alias/aws/"
)

// translateCreateAlias is the only place that checks the names which AWS does not allow. The other API can create them,
// and such an alias can then be updated and deleted.
func translateCreateAlias(x *Exchange) {
	name := x.input.text(fieldAliasName)
	translateUpdateAlias(x)
	if strings.HasPrefix(name, reservedAliasPrefix) {
		x.rejectAs("NotAuthorizedException",
			wire.Invalid(fieldAliasName, "names that start with "+reservedAliasPrefix+" are reserved"))
	}
}

func translateUpdateAlias(x *Exchange) {
	translateAliasName(x)
	if x.isAlias(fieldTargetKey) {
		x.reject(wire.Invalid(fieldTargetKey, "it must be a key id or key ARN, not an alias"))
	}
	x.keyPrefix = x.passKey(fieldTargetKey, actions.ParamKeyID)
}

func translateAliasName(x *Exchange) {
	name := x.takeOr(fieldAliasName, strictjson.String, "")
	if !actions.IsAliasName(name) {
		x.rejectAs(typeValidation, wire.Invalid(fieldAliasName,
			"it must be alias/ followed by 1 to 255 characters from A-Z a-z 0-9 _ / -"))
	}
	x.set(fieldAliasName, name)
}
