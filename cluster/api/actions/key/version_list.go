package key

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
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
