package protocol

// UpgradeStep tells an operator what to do about a node or a server that is too old to work with this version.
const UpgradeStep = "upgrade to 0.9.0 first, or stop all nodes and start them on this version " +
	"(docs/operations/upgrading.md)"

// FloorLevel repeats store.FloorLevel for clients, which do not link the store.
const FloorLevel = 10
