package crypt

import (
	"context"
	"crypto/rand"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

var generateRandomAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionGenerateRandom,
	Summary: "Generates random bytes.",
	Params: []actions.ParamSpec{
		{Name: "NumberOfBytes", Type: actions.TypeInteger, Required: true, Min: 1, Max: maxDataKeyBytes},
		recipientParam,
	},
	ResponseFields: []actions.ResponseField{{Path: paramPlaintext, Type: "base64"}},
	Errors:         []string{protocol.CodeUnsupportedOperation},
	Handle:         handleGenerateRandom,
}

func handleGenerateRandom(_ context.Context, c *actions.Call) error {
	n := int(c.IntParam("NumberOfBytes"))
	random := c.Scratch(n)[:n]
	rand.Read(random)
	c.Response.Base64(paramPlaintext, random)
	return nil
}
