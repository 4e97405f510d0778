package protocol

// OldestMixedVersion is the oldest version whose nodes and servers work with this one: the last release.
const OldestMixedVersion = "0.11.0"

// UpgradeStep tells an operator what to do about a node or a server that is too old to work with this version.
const UpgradeStep = "upgrade to " + OldestMixedVersion + " first, or stop all nodes and start them on this version " +
	"(docs/operations/upgrading.md)"

// FloorLevel repeats store.FloorLevel for clients, which do not link the store.
const FloorLevel = 10
