package key

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
)

// versionFields documents the fields of a key version under the path at.
func versionFields(at string) []actions.ResponseField {
	return []actions.ResponseField{
		{Path: at + ".KeyId", Type: "string"},
		{Path: at + ".KeyVersionId", Type: "string"},
		{Path: at + ".CreationDate", Type: "timestamp"},
	}
}

var describeKeyVersionAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionDescribeKeyVersion,
	Summary:        "Returns the metadata of one key version.",
	Params:         []actions.ParamSpec{actions.AnyKeyParam, actions.KeyVersionParam},
	ResponseFields: versionFields("KeyVersion"),
	Errors:         slices.Concat(actions.AliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}),
	Handle:         handleDescribeKeyVersion,
}

func handleDescribeKeyVersion(ctx context.Context, c *actions.Call) error {
	return c.ReadKey(ctx, func(v *store.View, k *store.Key) error {
		version, err := c.FindVersion(v, k.ID, actions.ParamKeyVersionID)
		if err != nil {
			return err
		}
		c.Response.Object("KeyVersion")
		writeVersion(c, k.ID, version.ID, version.Created)
		c.Response.End()
		return nil
	})
}

var listKeyVersionsAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionListKeyVersions,
	Summary: "Lists the versions of a key, newest first. It omits those of an asymmetric multi-region key that only decrypt " +
		"and verify.",
	Params:         []actions.ParamSpec{actions.AnyKeyParam, pageNumberParam, pageSizeParam},
	ResponseFields: slices.Concat(versionFields("KeyVersions.KeyVersion[]"), pageFields),
	Errors:         slices.Concat(actions.AliasOrKeyErrors, []string{protocol.CodeInvalidParameter}),
	Handle:         handleListKeyVersions,
}

func handleListKeyVersions(ctx context.Context, c *actions.Call) error {
	p := requestedPage(c)
	return c.ReadKey(ctx, func(v *store.View, k *store.Key) error {
		versions, err := v.VersionList(k)
		if err != nil {
			return err
		}
		if c.Conventions.ListsRotations {
			return writeRotations(c, k, versions, p)
		}
		if len(k.Replication.GetUnusedVersions()) > 0 { // callers take the newest version to be usable
			versions = slices.DeleteFunc(slices.Clone(versions), func(version store.ListedVersion) bool {
				return replica.IsUnused(k.Replication, version.ID[:])
			})
		}
		from := min(p.offset(), len(versions))
		c.Response.List("KeyVersions", "KeyVersion")
		for _, version := range versions[from:min(from+int(p.size), len(versions))] {
			c.Response.Item()
			writeVersion(c, k.ID, version.ID, version.Created)
			c.Response.EndItem()
		}
		c.Response.EndList()
		writePage(c, p, len(versions))
		return nil
	})
}

// writeRotations writes a page of the list that is described at Conventions.ListsRotations.
func writeRotations(c *actions.Call, k *store.Key, newestFirst []store.ListedVersion, p listPage) error {
	if k.Algorithm().Kind() != crypto.KindCipher {
		return wire.NewError(
			protocol.CodeRejectedUnsupportedOperation, c.Action.Name, "this API rotates no keys of spec "+k.Spec,
		)
	}
	isPending := func(version store.ListedVersion) bool { return version.ID == k.NextVersion }
	versions := slices.DeleteFunc(slices.Clone(newestFirst), isPending)
	slices.Reverse(versions)
	from := min(p.offset(), len(versions))
	c.Response.List("KeyVersions", "KeyVersion")
	for _, version := range versions[from:min(from+int(p.size), len(versions))] {
		c.Response.Item()
		c.Response.Text("KeyVersionId", version.ID.String())
		c.Response.Number("CreationDate", version.Created.Unix())
		c.Response.Text("RotationType", version.Rotation.String())
		c.Response.EndItem()
	}
	c.Response.EndList()
	writePage(c, p, len(versions))
	return nil
}
