package crypt

import (
	"context"
	"encoding/pem"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

var getPublicKeyAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionGetPublicKey,
	DryRun:  true,
	Summary: "Returns the public key of a key version.",
	Params:  []actions.ParamSpec{actions.AnyKeyParam, actions.KeyVersionParam, actions.DryRunParam},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		{Path: "PublicKey", Type: "string", Note: "SubjectPublicKeyInfo, PEM"},
	}),
	Errors: slices.Concat(
		actions.AliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}, actions.CryptoStateErrors,
		[]string{protocol.CodeRejectedUnsupportedOperation}, actions.DryRunErrors,
	),
	Handle: handleGetPublicKey,
}

func handleGetPublicKey(ctx context.Context, c *actions.Call) error {
	nothing := func(*pairCall) error { return nil }
	return runWithPair(ctx, c, "", nothing, nil, func(p *pairCall) {
		block := &pem.Block{Type: "PUBLIC KEY", Bytes: p.pair.Public().DER()} // RFC 7468 section 13
		p.Response.Text("PublicKey", string(pem.EncodeToMemory(block)))
	})
}
