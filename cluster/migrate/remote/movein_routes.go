package remote

import (
	"context"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// routeAll returns the routes of valid rows. The route of a row whose key only decryption reveals is foreign, and has
// no target unless the row names one.
func (m *MoveIn) routeAll(ctx context.Context, rows []*rowfile.Row) ([]lookupResult[route], error) {
	routed := make([]lookupResult[route], len(rows))
	for i, row := range rows {
		var err error
		routed[i], err = m.route(ctx, row)
		if err != nil {
			return nil, err
		}
		routed[i].rowErr = routeError(row, routed[i])
	}
	return routed, nil
}

func (m *MoveIn) route(ctx context.Context, row *rowfile.Row) (lookupResult[route], error) {
	if moved, found, err := m.routeMoved(ctx, row); found || err != nil {
		return moved, err
	}
	key, rowErr := m.from.KeyOf(row)
	if rowErr != nil {
		return lookupResult[route]{route{source: m.sourceName(key)}, rowErr}, nil
	}
	return m.routeFromKey(ctx, key, row.To)
}

// routeMoved returns the route of a row that needs the source no more, because it holds a blob under a key of the
// destination. That includes the blobs of a partner or replica, through which the application may have written.
func (m *MoveIn) routeMoved(ctx context.Context, row *rowfile.Row) (a lookupResult[route], found bool, err error) {
	if blobtext.IsVault(row.Blob) { // the common case, for which ParseBlob would format an error
		return a, false, nil
	}
	blob, err := crypto.ParseBlob(row.Blob)
	if err != nil {
		return a, false, nil
	}
	ref := keyRefOf(blob.Header)
	a.value.source = ref.name()
	_, a.rowErr, err = m.targets.resolve(ctx, ref.key)
	if a.rowErr != nil || err != nil {
		// Another region's blob may belong to the source, which can be Meridian's AWS API.
		return a, ref.region == m.to.ID && a.rowErr != nil && isDenied(a.rowErr), err
	}
	target := ref.key
	if row.To != "" {
		target, a.rowErr, err = m.targets.resolve(ctx, row.To)
	}
	a.value.kept = target == ref.key
	if a.rowErr == nil && !a.value.kept {
		a.rowErr = rowfile.RowErrorf(
			rowfile.CodeRegion, "the ciphertext already belongs to the destination region %s, but under a different key",
			m.to.ID,
		)
	}
	return a, true, err
}

// sourceName returns the name of a source key version as a journal has it, or "" if the key is unknown.
func (m *MoveIn) sourceName(key SourceKey) string {
	return keyRef{m.from.Realm(), key.Name, key.Version}.name()
}

// routeFromKey returns the route of a row under a key of the source. to is the target that the row names, if any, and
// takes precedence over the mapping.
func (m *MoveIn) routeFromKey(ctx context.Context, key SourceKey, to string) (a lookupResult[route], err error) {
	if a, known := m.routes.get(sourceRouteKey{key, to}); known {
		return a, nil
	}
	a.value = route{source: m.sourceName(key), name: to, foreign: key.Name == ""}
	if to == "" && key.Name != "" {
		a.value.name, a.rowErr, err = m.mappedName(ctx, key.Name)
	}
	if a.value.name != "" {
		a.value.target, a.rowErr, err = m.targets.resolve(ctx, a.value.name)
		a.value.id, _ = crypto.ParseKeyID(a.value.target) // empty after an error
	}
	if err == nil && len(to) <= maxCachedNameBytes {
		m.routes.put(sourceRouteKey{key, to}, a)
	}
	return a, err
}

// mappedName returns the target name that the mapping assigns to a source key.
func (m *MoveIn) mappedName(ctx context.Context, key string) (string, *rowfile.RowError, error) {
	return m.sources.lookup(key, func() (string, error) {
		names, err := m.from.Names(ctx, key, m.mapping.usesAliases())
		if err != nil {
			return "", err
		}
		if name, ok := m.mapping.Target(names); ok {
			return name, nil
		}
		return "", errUnmapped(names[0])
	})
}

// sideOf returns the side of the migration that should decrypt a row.
func (m *MoveIn) sideOf(ctx context.Context, row *rowfile.Row) (side, *rowfile.RowError, error) {
	if _, found, err := m.routeMoved(ctx, row); found || err != nil {
		return sideDestination, nil, err
	}
	_, rowErr := m.from.KeyOf(row)
	switch {
	case rowErr == nil || rowErr.Code != rowfile.CodeNoBlob:
		return sideSource, nil, nil
	case isBlob(row):
		return sideNeither, nil, nil
	}
	return sideNeither, rowErr, nil
}

// CountNeedSource counts the rows whose ciphertexts can be the source's, whether or not a run could move them.
func (m *MoveIn) CountNeedSource(ctx context.Context, rows []*rowfile.Row) (count int64, err error) {
	for _, row := range rows {
		if len(row.Blob) == 0 {
			continue
		}
		s, _, err := m.sideOf(ctx, row)
		if err != nil {
			return count, err
		}
		if s == sideSource {
			count++
		}
	}
	return count, nil
}
