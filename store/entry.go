package store

// EntryKind identifies the type of an Entry's data.
type EntryKind uint8

const (
	// Command marks an entry that holds an encoded storepb.Command.
	Command EntryKind = iota
	// Configuration marks an entry that holds a Raft configuration, which is stored unchanged.
	Configuration
)

// Entry is one entry of the replicated log.
type Entry struct {
	Index, Term uint64
	Kind        EntryKind
	Data        []byte
}
