package remote

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// isWithinRegion reports whether the router is that of a [ReEncrypt].
func (r *router) isWithinRegion() bool { return r.from == r.to }

// completeWithinRegion completes a route whose target is known. The row is kept if it is under the target's primary
// version, whichever region made it.
func (r *router) completeWithinRegion(
	ctx context.Context, row *rowfile.Row, ref keyRef, found route,
) (route, *rowfile.RowError, error) {
	found.oldKey = ref.key
	if row.To == "" && found.target != ref.key {
		if rowErr, err := r.checkStays(ctx, found); rowErr != nil || err != nil {
			return found, rowErr, err
		}
	}
	primary, rowErr, err := r.primaryVersion(ctx, found.target)
	found.version, _ = crypto.ParseVersionID(primary) // a key without material has none
	found.kept = ref.key == found.target && ref.version == primary
	return found, rowErr, err
}

// checkKeys applies CompareKeys to a route.
func (m *ReEncrypt) checkKeys(ctx context.Context, rt *route) error {
	if m.CompareKeys == nil || rt.oldKey == rt.target {
		return nil
	}
	return m.CompareKeys(ctx, rt.oldKey, rt.target)
}

// KeyMoves returns each pair of different keys between which rows would move. It moves none.
func (m *ReEncrypt) KeyMoves(ctx context.Context, rows rowfile.Format) ([]KeyMove, error) {
	var moves []KeyMove
	seen := map[KeyMove]bool{}
	for {
		batch, readErr := readPlanBatch(rows)
		if readErr != nil && readErr != io.EOF {
			return nil, readErr
		}
		batch = slices.DeleteFunc(batch, func(row *rowfile.Row) bool { return row.Err != nil || row.Skip })
		routes, err := m.router.Load().routeAll(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, rt := range routes {
			move := KeyMove{From: rt.value.oldKey, To: rt.value.target}
			if rt.rowErr == nil && move.From != move.To && !seen[move] { // the run reports a row without a route
				seen[move] = true
				moves = append(moves, move)
			}
		}
		if readErr == io.EOF {
			return moves, nil
		}
	}
}

// checkStays rejects a target that the mapping would move again. A resumed run could not tell its moved rows from the
// others.
func (r *router) checkStays(ctx context.Context, found route) (*rowfile.RowError, error) {
	name, rowErr, err := r.mappedName(ctx, keyRef{region: r.to.ID, key: found.target}, true)
	if rowErr != nil || err != nil {
		return rowErr, err
	}
	next, rowErr, err := r.targets.resolve(ctx, name)
	if rowErr != nil || err != nil || next == found.target {
		return rowErr, err
	}
	return rowfile.RowErrorf(rowfile.CodeNoTarget,
		"--map moves the row to %s, and that key on to %s; use a separate run for each rule", found.name, name), nil
}

func (r *router) primaryVersion(ctx context.Context, key string) (string, *rowfile.RowError, error) {
	return r.primaries.lookup(key, func() (string, error) {
		k, err := r.to.describeKey(ctx, key)
		if k.State == "PendingDeletion" { // its rows must not count as current
			err = rowfile.RowErrorf(protocol.CodeRejectedPendingDeletion, "key %s is pending deletion", key)
		}
		return k.primary, err
	})
}

// KeyMove holds the ids of the old and the new key of some rows.
type KeyMove struct{ From, To string }

// checkRules returns the keys of the rules without a star. It fails if a source key does not exist, or is already its
// destination. Within one region, a row without a rule does not fail, so such a mistake would go unnoticed.
func (m Mapping) checkRules(ctx context.Context, region *Region) ([]KeyMove, error) {
	var moves []KeyMove
	for _, rule := range m.rules {
		if strings.Contains(rule.from, "*") {
			continue
		}
		from, err := region.describeKey(ctx, rule.from)
		if IsCorrupt(err) { // the rows report it
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", rule.from, err)
		}
		to, _ := region.describeKey(ctx, rule.to) // the rows report an error
		if to.ID == from.ID && rule.to != rule.from {
			return nil, fmt.Errorf("%s and %s are the same key; if the alias has moved, name the old key by its id",
				rule.from, rule.to)
		}
		if to.ID != "" && to.ID != from.ID {
			moves = append(moves, KeyMove{From: from.ID, To: to.ID})
		}
	}
	return moves, nil
}
