package aws

import (
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/crypto/strictjson"
)

// passKey makes a required field that names a key a parameter of the action. It returns the region of the field's ARN
// if the ARN names a replica of one of this region's keys, and otherwise "".
func (x *Exchange) passKey(name, param string) (replicaRegion string) {
	ref, replicaRegion := x.nativeKeyRef(x.takeRequired(name, strictjson.String))
	x.set(param, ref)
	return replicaRegion
}

// passOptionalKey is like passKey for a field that may be absent.
func (x *Exchange) passOptionalKey(name, param string) (replicaRegion string, found bool) {
	text, found := x.take(name, strictjson.String)
	if !found {
		return "", false
	}
	if text == "" { // an empty variable must not switch a check off
		x.reject(wire.Invalid(name, "it is empty"))
	}
	ref, replicaRegion := x.nativeKeyRef(text)
	x.set(param, ref)
	return replicaRegion, true
}

// nativeKeyRef converts arn:aws:kms:REGION:ACCOUNT:RESOURCE to Meridian's form, and returns other text unchanged. The
// ARN of a replicated key in another region becomes that of the local replica.
func (x *Exchange) nativeKeyRef(text string) (ref, replicaRegion string) {
	partition, rest, _ := strings.Cut(text, ":kms:")
	region, rest, _ := strings.Cut(rest, ":")
	account, resource, complete := strings.Cut(rest, ":")
	if !complete || partition != "arn:aws" && partition != "arn:aws-cn" {
		return text, ""
	}
	if account == x.account {
		account = x.cfg.Account
	}
	local := actions.ARNPrefix + x.cfg.Region + ":" + account + ":" + resource
	if region == x.cfg.Region {
		return local, ""
	}
	replicated, err := x.call.IsReplicatedKey(x.request.HTTP.Context(), local)
	if err != nil {
		x.reject(x.call.Failure(err))
	}
	if replicated {
		return local, region
	}
	return actions.ARNPrefix + region + ":" + account + ":" + resource, ""
}

// arn returns the ARN of a resource, such as key/ID, in scratch space. An empty region means this one.
func (x *Exchange) arn(region, kind, name string) string {
	if region == "" {
		region = x.cfg.Region
	}
	parts := [...]string{"arn:aws:kms:", region, ":", x.account, ":", kind, name}
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	b := x.call.Scratch(size)
	for _, part := range parts {
		b = append(b, part...)
	}
	return wire.UnsafeString(b)
}

// keyARN returns a key's ARN in a region. Responses repeat the region that the request named, because clients compare
// the ARN with the one that they sent.
func (x *Exchange) keyARN(region string, id crypto.KeyID) string {
	return x.arn(region, actions.KeyPrefix, wire.UnsafeString(id.AppendTo(x.call.Scratch(actions.KeyIDChars))))
}
