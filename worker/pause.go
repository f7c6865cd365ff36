package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/control"
)

// paused ends a job that has done the epochs of --stop-after, and has more to do.
type paused struct {
	epochs int
	values *control.Values // the program's own numbers then, on rank 0
}

func (e paused) Error() string {
	return fmt.Sprintf("has paused after epoch %d", e.epochs)
}

func (e paused) Unwrap() error { return ErrStopped }

// beyond reports whether an epoch, from 1, is one that this job leaves to a resumed one.
func (s *Session) beyond(epoch int) bool {
	last := s.p.guards.StopAfter
	return last > 0 && s.p.phases.epochs()+epoch > last
}

// pause saves the state between two epochs, and returns the error that ends the session. It is collective.
func (s *Session) pause() (err error) {
	switch {
	case s.p.saves.Dir == "":
	case s.st.Foreign != nil:
		err = s.SaveHeld()
	default:
		err = s.saveLast(s.st.after.epoch)
	}
	if err != nil {
		return err
	}
	e := paused{epochs: s.p.guards.StopAfter}
	if s.rank == 0 {
		e.values = s.finalValues()
	}
	return e
}
