// Package panics carries a panic as an error, so that it can cross goroutines and wait for cleanup before it
// continues.
package panics

import (
	"fmt"
	"runtime/debug"
)

// An Error is a recovered panic. It does not wrap its value, so a panic is never mistaken for a recoverable error.
type Error struct {
	Value any
	Stack []byte // of the goroutine that panicked
}

// New returns the Error for a result of recover. The deferred function that has recovered must call it.
func New(value any) *Error { return &Error{value, debug.Stack()} }

// Error returns the panic's message.
func (e *Error) Error() string { return fmt.Sprint("panicked: ", e.Value) }

// Catch calls f, and returns its error, or an *Error if it panics.
func Catch(f func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = New(value)
		}
	}()
	return f()
}
