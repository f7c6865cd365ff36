//go:build !linux

package segment

import "errors"

// Supported says whether this system has segments.
const Supported = false

// Create fails: segments need Linux.
func Create(int, func([]byte) error) (*Segment, error) { return nil, errors.ErrUnsupported }

// Open fails.
func Open(Offer) (*Segment, error) { return nil, errors.ErrUnsupported }

// Close has nothing to close.
func (*Segment) Close() error { return nil }

func (*Segment) hold(bool) error         { return errors.ErrUnsupported }
func (*Segment) straggler() (int, error) { return 0, errors.ErrUnsupported }

// Reserve fails.
func Reserve(int) (Window, error) { return Window{}, errors.ErrUnsupported }

// Show fails.
func (Window) Show(*Segment, int, int) error { return errors.ErrUnsupported }

// Keep fails.
func (Window) Keep(*Segment) error { return errors.ErrUnsupported }
