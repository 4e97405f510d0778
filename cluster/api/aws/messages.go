package aws

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
)

// The actions word their errors with Meridian's names for actions, parameters and values. This file replaces those with
// the names that an AWS client knows.

// rename notes that a field became a parameter, so that an error about the parameter names the field.
func (x *Exchange) rename(field, param string) {
	if field != param {
		x.renamed = append(x.renamed, nameTable{{field, param}}...)
	}
}

// valueNames has the values of all enumerations.
var valueNames = func() nameTable {
	t := slices.Concat(usages, origins, signingAlgorithms)
	for _, spec := range crypto.KeySpecs() {
		name, _ := crypto.AlgorithmOf(spec).AWSSpec()
		t = append(t, nameTable{{name, spec}}...)
	}
	return t
}()

// wordPattern matches a whole name. An alias, an ARN or a permission such as kms:AsymmetricSign is one word, and
// therefore stays as policies spell it.
var wordPattern = regexp.MustCompile(`\w+(?:[:/-]+\w+)*`)

// adviceByCode replaces the advice that does not hold in this API.
var adviceByCode = map[string]string{
	protocol.CodeRejectedPendingDeletion:    "Call CancelKeyDeletion and then EnableKey to use the key again.",
	protocol.CodeRejectedPendingImport:      "Call ImportKeyMaterial, or run meridian key import.",
	protocol.CodeRejectedDeletionProtection: "Turn it off first: meridian key protect --off.",
}

// message returns the text of an error, followed by its advice.
func (x *Exchange) message(e *wire.Error) string {
	message := e.Message
	advice := cmp.Or(adviceByCode[e.Code], e.Recommend)
	switch {
	case e.Code == protocol.CodeSignatureNonceUsed:
		return "An identical write was already received within the same second. Sign the request again."
	case e.Code == protocol.CodeRejectedReplication: // this API cannot change a key in all of its regions
		message = strings.ReplaceAll(message, "(Scope=all)", "(meridian key, with --everywhere)")
	case e.Details.Reason == protocol.ReasonFeatureLevelTooLow:
		advice = "Upgrade every node of the region, and then run meridian cluster upgrade."
	}
	if e != x.problem { // which already has AWS's names, and may quote the request
		message = wordPattern.ReplaceAllStringFunc(message, x.awsWord)
	}
	if advice != "" {
		message += " " + advice
	}
	return message
}

func (x *Exchange) awsWord(word string) string {
	if word == x.action {
		return cmp.Or(x.name, word)
	}
	return cmp.Or(x.renamed.awsName(word), valueNames.awsName(word), word)
}
