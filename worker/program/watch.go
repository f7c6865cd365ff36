package program

// Watched is a Step that can report the progress of a run.
type Watched interface {
	Step
	// Watch makes every later Run call before ahead of each instruction. If before returns an error, Run stops and
	// returns it. The callback may call Bind.
	Watch(before func(instruction int) error)
}

// Watch implements Watched.
func (s *step) Watch(before func(instruction int) error) { s.before = before }
