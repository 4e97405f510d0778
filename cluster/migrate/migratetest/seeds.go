package migratetest

import "meridian/store/storetest/tier"

// Seeds returns how many of n random seeds a test should try: all of them in the full tier, and otherwise a third.
func Seeds(n int) int { return tier.Size(max(n/3, 1), n) }
