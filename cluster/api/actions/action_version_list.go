package actions

import (
	"context"
	"errors"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

func handleDescribeKeyVersion(ctx context.Context, c *Call) error {
	return c.readKey(ctx, func(v *store.View, k *store.Key) error {
		version, err := c.findVersion(v, k.ID, paramKeyVersionID)
		if err != nil {
			return err
		}
		c.Response.Object("KeyVersion")
		c.writeVersion(k.ID, version.ID, version.Created)
		c.Response.End()
		return nil
	})
}

// paramKeyVersionID names a version of the key in KeyId.
const paramKeyVersionID = "KeyVersionId"

// findVersion finds the key version whose ID is in the given parameter.
func (c *Call) findVersion(v *store.View, id crypto.KeyID, param string) (*store.Version, error) {
	text := c.Params.Value(param)
	version, ok := crypto.ParseVersionID(text)
	if !ok {
		return nil, errVersionNotFound(id, wire.Shorten(text))
	}
	found, err := v.Version(id, version)
	if errors.Is(err, store.ErrVersionNotFound) {
		return nil, errVersionNotFound(id, version.String())
	}
	return found, err
}

func handleListKeyVersions(ctx context.Context, c *Call) error {
	p := c.requestedPage()
	return c.readKey(ctx, func(v *store.View, k *store.Key) error {
		versions, err := v.VersionList(k)
		if err != nil {
			return err
		}
		from := min(p.offset(), len(versions))
		c.Response.List("KeyVersions", "KeyVersion")
		for _, version := range versions[from:min(from+int(p.size), len(versions))] {
			c.Response.Item()
			c.writeVersion(k.ID, version.ID, version.Created)
			c.Response.EndItem()
		}
		c.Response.EndList()
		c.writePage(p, len(versions))
		return nil
	})
}

func errVersionNotFound(id crypto.KeyID, version string) *wire.Error {
	e := wire.NewError(protocol.CodeForbiddenKeyVersionNotFound, id, version)
	return e.With(protocol.ErrorDetails{KeyID: id.String()})
}
