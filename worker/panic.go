package worker

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/internal/sys/panics"
)

// A panic in the program's code ends the session as an error does, as a *panics.Error. Run resumes the panic after
// the emergency checkpoint.

// call calls the training function. If it panics while the state is consistent, call ends the session and returns
// the panic, so that the state can be saved first.
func (s *Session) call(train func(context.Context, *Session) error) (err error) {
	defer func() {
		if !s.p.emergency.possible || s.st.updating || s.applying || !s.st.trustedAfter(s.err) {
			return
		}
		if value := recover(); value != nil {
			if !isPanic(s.err) { // otherwise the program has panicked over the error that Train returned
				s.err = panics.New(value)
			}
			err = s.err
		}
	}()
	return train(s.ctx, s)
}

func isPanic(err error) bool { return errors.As(err, new(*panics.Error)) }

// repanic resumes the panic that err wraps, if any.
func repanic(err error) {
	if p, ok := errors.AsType[*panics.Error](err); ok {
		fmt.Fprintf(os.Stderr, "%v\n%s\n", err, p.Stack)
		panic(p.Value)
	}
}
