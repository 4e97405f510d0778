package aws

import (
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto/strictjson"
	"meridian/store"
	"meridian/store/policy"
)

// arnPrefix is the part of an AWS ARN before its resource. It is zero if a request names a key in another way.
type arnPrefix struct {
	text   string // arn:PARTITION:kms:REGION:ACCOUNT:
	region string
}

// passKey makes a required field that names a key a parameter of the action.
func (x *Exchange) passKey(name, param string) arnPrefix {
	x.rename(name, param)
	return x.setKey(param, x.takeRequired(name, strictjson.String))
}

// isAlias reports whether a field that has not been taken yet holds an alias or the ARN of one.
func (x *Exchange) isAlias(name string) bool {
	text := x.input.text(name)
	return strings.HasPrefix(text[strings.LastIndexByte(text, ':')+1:], actions.AliasPrefix)
}

// passOptionalKey is like passKey for a field that may be absent.
func (x *Exchange) passOptionalKey(name, param string) (_ arnPrefix, found bool) {
	text, found := x.take(name, strictjson.String)
	if !found {
		return arnPrefix{}, false
	}
	if text == "" || len(text) > actions.MaxKeyIDChars { // an empty variable must not switch a check off
		x.reject(wire.Invalid(name, "it must have 1 to "+actions.Decimal(actions.MaxKeyIDChars)+" characters"))
	}
	return x.setKey(param, text), true
}

// setKey sets a parameter that names a key. It converts an AWS ARN to Meridian's form, and passes other text unchanged.
func (x *Exchange) setKey(param, text string) arnPrefix {
	partition, rest, _ := strings.Cut(text, ":kms:")
	region, rest, _ := strings.Cut(rest, ":")
	account, resource, complete := strings.Cut(rest, ":")
	if !complete || partition != "arn:aws" && partition != "arn:aws-cn" {
		x.set(param, text)
		return arnPrefix{}
	}
	if region == x.cfg.Region && account == x.account {
		account = x.cfg.Account
	}
	x.set(param, actions.ARNPrefix+region+":"+account+":"+resource)
	return arnPrefix{text: strings.TrimSuffix(text, resource), region: region}
}

// namingOf returns the region and the account with which the response names a key. A request may name no key, or its
// key only by a ciphertext, so the region for which it is signed decides unless it has an ARN.
func (x *Exchange) namingOf(k *store.Key) policy.Naming {
	if x.partner != nil && x.partner.Covers(k.Pairing) {
		return actions.PartnerNaming(x.partner)
	}
	return x.call.NamingOf(k.Pairing)
}

// keyARN returns a key's ARN, in scratch space. It repeats the prefix with which the request named the key, if any,
// because clients compare the ARN with the one that they sent.
func (x *Exchange) keyARN(prefix arnPrefix, k *store.Key) string {
	if prefix.text == "" {
		prefix = x.local
		if naming := x.namingOf(k); naming.Region != x.cfg.Region {
			return protocol.AWSKeyARN(naming.Region, naming.Account, k.ID.String())
		}
	}
	b := x.call.Scratch(len(prefix.text) + len(actions.KeyPrefix) + actions.KeyIDChars)
	b = append(b, prefix.text...)
	b = append(b, actions.KeyPrefix...)
	return wire.UnsafeString(k.ID.AppendTo(b))
}
