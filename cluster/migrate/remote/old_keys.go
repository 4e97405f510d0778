package remote

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// OldKey is a key version that the old blobs of a run are under. In a redo, the new blobs take their place.
type OldKey struct {
	Key, Version string // either is empty if another service has not revealed it
	// Unusable says why the source would not decrypt under the version. Unchecked says why that is unknown.
	Unusable, Unchecked string

	blob []byte // a Meridian blob under the version, or nil
	// isReimported means that an imported key lacks the version, as after a restore from before its import. The region
	// then decrypts with the material that it has now, which may be another.
	isReimported bool
}

// OldKeys returns the key versions of the old blobs in an undo log. Another service's blobs have no header, so their
// keys are taken from the groups that the journal has counted.
func OldKeys(log undo.File, groups []journal.GroupCount) ([]*OldKey, error) {
	found := map[keyRef]*OldKey{}
	hasForeign := false
	var last crypto.Header
	err := undo.EachBatch(log, func(changes []undo.Change) error {
		for _, c := range changes {
			raw, _, _ := rowfile.ParseFile(c.Before) // content in no known form is no Meridian blob either
			blob, err := crypto.ParseBlob(raw)
			hasForeign = hasForeign || err != nil
			if err == nil && blob.Header != last {
				last = blob.Header
				ref := keyRefOf(blob.Header)
				found[ref] = &OldKey{Key: ref.key, Version: ref.version, blob: raw}
			}
		}
		return nil
	}, nil)
	named := len(found)
	for _, g := range groups {
		var ref keyRef
		ref.region, ref.key, _ = strings.Cut(g.Source, "/")
		ref.key, ref.version, _ = strings.Cut(ref.key, "/")
		if hasForeign && g.Moved > 0 && found[ref] == nil {
			found[ref] = &OldKey{Key: ref.key, Version: ref.version}
		}
	}
	if hasForeign && len(found) == named {
		found[keyRef{}] = &OldKey{}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b *OldKey) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
	}), err
}

// CheckKeys asks the region whether it would decrypt under each key version, and stores the result in Unusable or
// Unchecked. It decrypts nothing. An error means that the region did not respond, or does not accept the access key.
func (r *Region) CheckKeys(ctx context.Context, keys []*OldKey) error {
	return checkKeys(ctx, keys, r.checkKey)
}

// CheckNewKeys is [Region.CheckKeys] for the keys of a redo. The caller may not decrypt in a destination, so it first
// describes each key, which settles the question for the primary version.
func (r *Region) CheckNewKeys(ctx context.Context, keys []*OldKey) error {
	return checkKeys(ctx, keys, func(ctx context.Context, k *OldKey) error {
		if !r.isMeridian {
			return r.checkKey(ctx, k)
		}
		described, err := r.probeKey(ctx, k.Key)
		switch {
		case isForbidden(err), err == nil && described.State == "Enabled" && described.primary != k.Version:
			return r.checkKey(ctx, k)
		case err == nil && described.State != "Enabled":
			k.Unusable = "the key's state is " + described.State
		}
		return err
	})
}

// CheckSourceKeys is [Region.CheckKeys] for an external source. It leaves Unchecked empty, because [DecryptOldRows]
// covers those keys.
func CheckSourceKeys(ctx context.Context, source Source, keys []*OldKey) error {
	err := checkKeys(ctx, keys, func(ctx context.Context, k *OldKey) error {
		return source.CheckKey(ctx, SourceKey{Name: k.Key, Version: k.Version})
	})
	for _, k := range keys {
		k.Unchecked = ""
	}
	return err
}

// checkKeys calls check for each key that is known, and stores an error that concerns only that key in the key.
func checkKeys(ctx context.Context, keys []*OldKey, check func(context.Context, *OldKey) error) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(migrate.DefaultParallel)
	for _, k := range keys {
		if k.Key == "" {
			k.Unchecked = "the source has not revealed the key"
			continue
		}
		calls.Go(func() error {
			rowErr, err := SplitRowError(check(ctx, k))
			switch {
			case rowErr == nil:
			case isDenied(rowErr):
				k.Unchecked = rowErr.Error()
			default:
				k.Unusable = rowErr.Error()
			}
			return err
		})
	}
	return calls.Wait()
}

// checkKey prefers a dry run of Decrypt, which makes all checks of the real call. A caller that may not decrypt gets
// the descriptions of the key and its version instead. So does another service, which might ignore DryRun.
func (r *Region) checkKey(ctx context.Context, k *OldKey) error {
	var err error
	canTry := r.isMeridian && k.blob != nil
	if canTry {
		err = r.dryRun(ctx, protocol.ActionDecrypt, decryptParams(&rowfile.Row{Blob: k.blob}))
	}
	if !canTry || isForbidden(err) {
		return r.describeOldKey(ctx, k)
	}
	if err != nil {
		return err
	}
	return r.checkReimported(ctx, k)
}

// checkReimported sets k.isReimported if a key that is able to decrypt lacks the version.
func (r *Region) checkReimported(ctx context.Context, k *OldKey) error {
	rowErr, err := SplitRowError(r.describeOldVersion(ctx, k))
	k.isReimported = rowErr != nil && !isDenied(rowErr)
	return err
}

// describeOldKey sets k.Unusable if the key is not enabled. It returns the region's error if the key or the version
// does not exist.
func (r *Region) describeOldKey(ctx context.Context, k *OldKey) error {
	described, err := r.describeKey(ctx, k.Key)
	switch {
	case err != nil:
		return err
	case described.State != "Enabled":
		k.Unusable = "the key's state is " + described.State
		return nil
	case k.Version == "":
		return nil
	case described.isImported: // imported material decrypts under any version id
		return r.checkReimported(ctx, k)
	}
	return r.describeOldVersion(ctx, k)
}

func (r *Region) describeOldVersion(ctx context.Context, k *OldKey) error {
	return r.Call(
		ctx, protocol.ActionDescribeKeyVersion, map[string]string{"KeyId": k.Key, "KeyVersionId": k.Version}, nil,
	)
}

// isForbidden reports whether the caller lacks a permission.
func isForbidden(err error) bool {
	rowErr, _ := SplitRowError(err)
	return rowErr != nil && isDenied(rowErr)
}

// isDenied reports whether a row has failed because the caller lacks a permission.
func isDenied(rowErr *rowfile.RowError) bool {
	return rowErr.Code == CodeDenied || protocol.IsPermissionCode(rowErr.Code)
}
