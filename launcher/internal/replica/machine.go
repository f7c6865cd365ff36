package replica

// A Machine is the replicated state machine. Its methods are never called concurrently. It must be deterministic:
// the same entries in the same order must produce the same state on every member. It therefore must not read a
// clock or use randomness.
type Machine interface {
	// Apply applies the next entry and returns the result for Propose. It must not block, especially not on the
	// group, and must not modify the entry.
	Apply(index uint64, entry []byte) any
	// Snapshot returns the encoded state, at most 32 MiB. The bytes must not be modified afterwards.
	Snapshot() ([]byte, error)
	// Restore replaces the state with a snapshot, which may come from another member.
	Restore(snapshot []byte) error
}
