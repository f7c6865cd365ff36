package tcp

// Fail fails the mesh with cause, as if the mesh had detected the failure itself, and returns the first cause. The
// caller must still call Close.
func (m *Mesh) Fail(cause error) error { return m.fail(cause) }
