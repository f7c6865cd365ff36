package worker

import (
	"errors"
	"io"
)

// Hold returns a named per-process resource, such as a file cache. The first call with a name creates it by calling
// open. The resource persists across generations and is closed when Run returns. It is not part of the State.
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

// releaseHolds closes all resources that Hold opened.
func (p *process) releaseHolds() (err error) {
	for _, c := range p.holds {
		err = errors.Join(err, c.Close())
	}
	p.holds = nil
	return err
}
