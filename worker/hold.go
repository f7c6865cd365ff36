package worker

import (
	"errors"
	"io"
)

// Hold returns what this process holds under a name, such as a cache of files, and opens it at the first
// call. It outlasts generations, and is closed when Run returns. It is no part of the state.
func (s *Session) Hold(name string, open func() (io.Closer, error)) (io.Closer, error) {
	if c, ok := s.p.holds[name]; ok {
		return c, nil
	}
	c, err := open()
	if err != nil {
		return nil, err
	}
	if s.p.holds == nil {
		s.p.holds = map[string]io.Closer{}
	}
	s.p.holds[name] = c
	return c, nil
}

// releaseHolds closes all that Hold has opened.
func (p *process) releaseHolds() (err error) {
	for _, c := range p.holds {
		err = errors.Join(err, c.Close())
	}
	p.holds = nil
	return err
}
