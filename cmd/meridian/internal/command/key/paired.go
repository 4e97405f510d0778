package key

import (
	"context"
	"slices"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// checkHome turns to the home of a paired key and updates k, or returns an error if the command cannot reach the home.
// The region rejects such a change itself, but dry runs and previews do not send it.
func checkHome(ctx context.Context, s *cli.Session, k *kms.Key) error {
	if !k.Pairing.IsPaired() {
		return nil
	}
	return s.RequirePrimary(ctx, k, "this change")
}

// checkAliasHome is checkHome for a change of one of a key's aliases. alias/default belongs to each region alone.
func checkAliasHome(ctx context.Context, s *cli.Session, alias string, k *kms.Key) error {
	if alias == protocol.FirstAlias {
		return nil
	}
	return checkHome(ctx, s, k)
}

// homeOf returns the region of the pair in which a key is changed.
func homeOf(k kms.Key) string {
	if k.Pairing.IsPaired() {
		return k.Pairing.Home
	}
	return k.Region
}

// checkChangeOfPair returns an error if a change of state without a scope does not suit a paired key. It warns if the
// change leaves out a third region. A disable always suits, and checkReplicasDisabled follows it.
func checkChangeOfPair(ctx context.Context, s *cli.Session, k *kms.Key, op operation) error {
	if op == opDisable {
		return nil
	}
	if err := s.RequirePrimary(ctx, k, "key "+op.verb); err != nil {
		return err
	}
	switch {
	case !s.HasThirdRegion(ctx, *k):
	case op == opDelete, k.MultiRegion.IsBlocked():
		return clierr.UsageError("key %s is in the regions %s, and not only in its pair: pass --everywhere to %s it",
			k.ID, k.MultiRegion, op.verb)
	default:
		s.WarnAlways("this command affects only the pair, but key %s is in the regions %s. To %s it in all of them, "+
			"pass --everywhere.", k.ID, k.MultiRegion, op.verb)
	}
	return nil
}

// skipPairedKeys removes the paired keys from those that --all has selected, except for those that keep returns true
// for. It says how many it removed, followed by advice.
func skipPairedKeys(s *cli.Session, keys []kms.Key, keep func(kms.Key) bool, advice string) []kms.Key {
	selected := len(keys)
	keys = slices.DeleteFunc(keys, func(k kms.Key) bool { return k.Pairing.IsPaired() && !keep(k) })
	if skipped := selected - len(keys); skipped > 0 {
		s.WarnAlways("--all skips %s. %s", cliout.FormatCount(uint64(skipped), "paired key", "paired keys"), advice)
	}
	return keys
}
