package crypt

import (
	"context"
	"crypto/hmac"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

const (
	paramMAC = "Mac"

	// The result of VerifyMac has a different name in each API version.
	fieldValid    = "Valid"
	fieldKMSValid = "Value"
)

var (
	macParams = []actions.ParamSpec{
		actions.AnyKeyParam,
		{
			Name: paramAlgorithm, Enum: crypto.SchemeNames(crypto.UsageMAC, crypto.KeySpecs()...),
			Note: "must match the key spec; default: that of the key",
		},
		actions.Required(messageParam),
		actions.DryRunParam,
	}
	claimedMACParam = actions.ParamSpec{Name: paramMAC, Type: actions.TypeBase64, Required: true}

	macField  = actions.ResponseField{Path: paramMAC, Type: "base64"}
	macFields = append(slices.Clone(keyFields), actions.ResponseField{Path: paramAlgorithm, Type: "string"})
	// kmsMACFields take the place of macFields in Alibaba Cloud's API version, which names no key version.
	kmsMACFields = []actions.ResponseField{keyFields[0], {Path: paramAlgorithm, Type: "string"}}
	macErrors    = slices.Concat(
		actions.AliasOrKeyErrors, actions.CryptoStateErrors,
		[]string{protocol.CodeRejectedUnsupportedOperation, protocol.CodeInvalidParameter}, actions.DryRunErrors,
	)
)

var generateMacAction = actions.Action{
	Version:        protocol.MeridianVersion,
	Name:           protocol.ActionGenerateMac,
	DryRun:         true,
	Summary:        "Computes the HMAC of a message.",
	Params:         macParams,
	ResponseFields: append(slices.Clone(macFields), macField),
	Errors:         macErrors,
	Handle:         handleGenerateMac,
}

var kmsGenerateMacAction = inKMSVersion(generateMacAction, macField)

func handleGenerateMac(ctx context.Context, c *actions.Call) error {
	return c.Crypto.RunOnView(ctx, func(cc *actions.CryptoCall, v *store.View) error {
		mac, err := computeMAC(cc.Call, v)
		switch {
		case err != nil:
			return err
		case cc.IsDryRun():
			return actions.ErrDryRun()
		}
		cc.Response.Base64(paramMAC, mac)
		return nil
	})
}

var verifyMacAction = actions.Action{
	Version:        protocol.MeridianVersion,
	Name:           protocol.ActionVerifyMac,
	DryRun:         true,
	Summary:        "Verifies the HMAC of a message.",
	Params:         append(slices.Clone(macParams), claimedMACParam),
	ResponseFields: append(slices.Clone(macFields), macResultField(fieldValid)),
	Errors:         macErrors,
	Handle:         handleVerifyMac,
}

var kmsVerifyMacAction = inKMSVersion(verifyMacAction, macResultField(fieldKMSValid))

// macResultField describes the result of VerifyMac.
func macResultField(name string) actions.ResponseField {
	return actions.ResponseField{Path: name, Type: "boolean", Note: "an invalid or truncated MAC is not an error"}
}

// inKMSVersion returns a MAC action as Alibaba Cloud's API version has it. Only the response fields differ.
func inKMSVersion(a actions.Action, result actions.ResponseField) actions.Action {
	a.Version = protocol.KMSVersion
	a.ResponseFields = append(slices.Clone(kmsMACFields), result)
	return a
}

func handleVerifyMac(ctx context.Context, c *actions.Call) error {
	return c.Crypto.RunOnView(ctx, func(cc *actions.CryptoCall, v *store.View) error {
		claimed, err := cc.ReadBase64(paramMAC)
		if err != nil {
			return err
		}
		mac, err := computeMAC(cc.Call, v)
		if err != nil {
			return err
		}
		isValid := hmac.Equal(mac, claimed)
		switch {
		case cc.SkipsCryptography(), cc.IsDryRun() && isValid:
			return actions.ErrDryRun()
		case cc.IsDryRun():
			return errNotVerified(paramMAC, protocol.ReasonInvalidMAC)
		}
		field := fieldValid
		if cc.Action.Version == protocol.KMSVersion {
			field = fieldKMSValid
		}
		cc.Response.Bool(field, isValid)
		return nil
	})
}

// computeMAC returns the MAC of the request's message in scratch space, and writes the fields that describe the key.
func computeMAC(c *actions.Call, v *store.View) ([]byte, error) {
	message, err := c.ReadBase64(paramMessage)
	if err != nil {
		return nil, err
	}
	k, err := c.FindKey(v, actions.ParamKeyID, c.Action.Permissions[0])
	if err != nil {
		return nil, err
	}
	if err := checkKey(c, k, crypto.KindMAC); err != nil {
		return nil, err
	}
	algorithm := k.Algorithm()
	if chosen := c.Params.Value(paramAlgorithm); chosen != "" && chosen != algorithm.MACScheme() {
		return nil, errWrongScheme(paramAlgorithm, algorithm.MACScheme())
	}
	key, err := c.Config().Backend.MACKey(v, k, k.PrimaryVersion) // the only version
	if err != nil {
		return nil, err
	}
	if c.Action.Version == protocol.KMSVersion {
		c.Record.AddKeyVersion(k.ID, k.PrimaryVersion)
		c.Response.UUID("KeyId", k.ID)
	} else {
		writeKeyVersion(c, k.ID, k.PrimaryVersion)
	}
	c.Response.Text(paramAlgorithm, algorithm.MACScheme())
	return key.Sum(c.Scratch(algorithm.MaterialBytes()), message), nil
}
