package key

import (
	"slices"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// hasThirdRegion reports whether a paired key also has a replica outside its pair.
func hasThirdRegion(k kms.Key) bool { return k.IsShared() && len(k.MultiRegion.Regions) > 2 }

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
