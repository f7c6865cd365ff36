//go:build !linux

package segment

import "errors"

// Supported reports whether segments are available on this system.
const Supported = false

// Create returns errors.ErrUnsupported, because segments require Linux.
func Create(int, func([]byte) error) (*Segment, error) { return nil, errors.ErrUnsupported }

// Open returns errors.ErrUnsupported, because segments require Linux.
func Open(Offer) (*Segment, error) { return nil, errors.ErrUnsupported }

// Close does nothing, because no segment can exist on this system.
func (*Segment) Close() error { return nil }

func (*Segment) hold(bool) error           { return errors.ErrUnsupported }
func (*Segment) staleWriter() (int, error) { return 0, errors.ErrUnsupported }

// Reserve returns errors.ErrUnsupported, because segments require Linux.
func Reserve(int) (Window, error) { return Window{}, errors.ErrUnsupported }

// Show returns errors.ErrUnsupported, because segments require Linux.
func (Window) Show(*Segment, int, int) error { return errors.ErrUnsupported }

// Keep returns errors.ErrUnsupported, because segments require Linux.
func (Window) Keep(*Segment) error { return errors.ErrUnsupported }
