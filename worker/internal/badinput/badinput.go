// Package badinput marks errors that the user can fix, such as a wrong flag or file. A job that fails with one exits
// with status 64 instead of restarting its ranks.
package badinput

import "errors"

type marked struct{ error }

func (e marked) Unwrap() error { return e.error }

// Mark returns err, marked as caused by the user's input. It returns nil if err is nil.
func Mark(err error) error {
	if err == nil {
		return nil
	}
	return marked{err}
}

// Is reports whether err, or an error that it wraps, was returned by Mark.
func Is(err error) bool { return errors.As(err, new(marked)) }
