package aws

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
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

// messageByReason replaces the messages that recommend Scope=all. This API cannot change a key in all of its regions.
var messageByReason = map[protocol.Reason]string{
	protocol.ReasonHasReplicas: "Rejected: the key has replicas: it was not deleted.",
	protocol.ReasonDisabledEverywhere: "Rejected: the key was disabled or deleted everywhere: " +
		"undo that in its primary region (meridian key, with --everywhere).",
}

// message returns the text of an error, followed by its advice.
func (x *Exchange) message(e *wire.Error) string {
	message := cmp.Or(messageByReason[e.Details.Reason], e.Message)
	advice := cmp.Or(adviceByCode[e.Code], e.Recommend)
	switch {
	case e.Code == protocol.CodeSignatureNonceUsed:
		return "An identical write was already received within the same second. Sign the request again."
	case x.rotatesImportedKey(e):
		return "The key has the origin EXTERNAL, so it cannot be rotated."
	case x.missingAlgorithm(e) != "":
		return fmt.Sprintf(
			"The key has the spec %s, so %s must be %s or %s, and not the default %s.", x.call.LastKey().Spec,
			x.missingAlgorithm(e), crypto.RSAESOAEPSHA256, crypto.RSAESOAEPSHA1, symmetricDefault,
		)
	case e.Details.Reason == protocol.ReasonInvalidCiphertext && x.call.LastKey() == nil:
		advice = "A ciphertext of an RSA key needs the key's id and the algorithm in the request."
	case e.Code == protocol.CodeRejectedReplication && x.call.Action.Name == protocol.ActionScheduleKeyDeletion:
		advice = "If Terraform is replacing the key because it has gained a replica, that would lose its data. " +
			protocol.TerraformRemedy + " Only if no data needs the key, delete it with meridian key and --everywhere."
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

// Cause returns the cause of an error with the names that an AWS client knows.
func (x *Exchange) Cause(e *wire.Error) wire.Cause {
	if e == x.problem {
		return e.Cause
	}
	return wire.Cause{
		Parameter: x.awsWord(e.Cause.Parameter),
		Problem:   wordPattern.ReplaceAllStringFunc(e.Cause.Problem, x.awsWord),
	}
}

// rotatesImportedKey reports whether an error about missing material belongs to a rotation, which an import would not
// make possible.
func (x *Exchange) rotatesImportedKey(e *wire.Error) bool {
	return e.Code == protocol.CodeRejectedPendingImport &&
		(x.action == protocol.ActionUpdateRotationPolicy || x.action == protocol.ActionCreateKeyVersion)
}

// missingAlgorithm returns the field that a request lacks, if it has failed only because it uses an RSA key for
// encryption with the default algorithm. Otherwise it returns "".
func (x *Exchange) missingAlgorithm(e *wire.Error) string {
	if e.Details.Reason != protocol.ReasonWrongKeyType {
		return ""
	}
	k := x.call.LastKey()
	switch {
	case k == nil || k.Usage != crypto.UsageEncrypt || k.Algorithm().MaxPlaintext(crypto.RSAESOAEPSHA256) == 0:
	case x.algorithm == symmetricDefault:
		return fieldAlgorithm
	case x.sourceAlgorithm == symmetricDefault && e.Details.Parameter == "SourceKeyId":
		return actions.ParamSourceAlgorithm
	}
	return ""
}

func (x *Exchange) awsWord(word string) string {
	if word != "" && word == x.action {
		return cmp.Or(x.name, word)
	}
	return cmp.Or(x.renamed.awsName(word), valueNames.awsName(word), word)
}
