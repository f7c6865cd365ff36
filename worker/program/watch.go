package program

// Watched is a Step that tells how far a run has come.
type Watched interface {
	Step
	// Watch has every Run call before ahead of each instruction from now on, and end with its error.
	// It may call Bind.
	Watch(before func(instruction int) error)
}

// Watch has Run call before.
func (s *step) Watch(before func(instruction int) error) { s.before = before }
