package protocol

// The key that `meridian init` and `meridian start` give a new region.
const (
	FirstAlias          = "alias/default"
	FirstKeyDescription = "the region's first key"
)
