package program

// Watched is a Step that can call a function ahead of each instruction, for example to gather sharded parameters
// (FSDP).
type Watched interface {
	Step
	// Watch sets a callback that every later Run calls ahead of each instruction. If the callback returns an error,
	// Run stops and returns it. The callback may call Bind.
	Watch(before func(instruction int) error)
}

// Watch sets a callback that every later run calls ahead of each instruction. It implements Watched.
func (s *step) Watch(before func(instruction int) error) { s.before = before }
