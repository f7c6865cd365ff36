package resident

import (
	"cmp"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// A moment is a solver's tensor whose current values only the GPU holds.
type moment struct {
	host     []byte       // the solver's memory
	live     cuda.Pointer // followed by the saved values, so that Save can't run out of memory
	snapshot []byte       // where the saved values belong
}

func (m *moment) saved() cuda.Pointer { return m.live + cuda.Pointer(len(m.host)) }

// placeMoment moves x to the GPU unless it is there, and returns its address. An empty x has the address 0.
func (s *Store) placeMoment(x []byte) (cuda.Pointer, error) {
	if len(x) == 0 {
		return 0, nil
	}
	if m := s.moments[spanOf(x)]; m != nil {
		return m.live, nil
	}
	at, err := s.device.Alloc(2 * len(x))
	if err == nil {
		err = cmp.Or(s.stream.Upload(at, x), s.stream.Synchronize())
	}
	if err == nil {
		s.moments[spanOf(x)] = &moment{host: x, live: at}
	}
	return at, err
}

// MoveToHost makes the host memory of the moment x and of its snapshot current, and frees its GPU memory.
func (s *Store) MoveToHost(x []byte) error {
	return s.do(func() error { return s.evict(x) })
}

// MoveAllToHost calls MoveToHost for all moments.
func (s *Store) MoveAllToHost() error { return s.do(s.evictMoments) }

func (s *Store) evictMoments() error {
	for _, m := range s.moments {
		if err := s.evict(m.host); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) evict(x []byte) error {
	m := s.moments[spanOf(x)]
	if m == nil {
		return nil
	}
	if err := cmp.Or(s.downloadSaved(m), s.download(x, m.live)); err != nil {
		return err
	}
	delete(s.moments, spanOf(x))
	return s.device.Free(m.live)
}

// Save copies x to snapshot. If x is a resident moment, the copy stays on the GPU until DownloadSaved, which also
// returns any error. Call DiscardSaved before each new snapshot.
func (s *Store) Save(snapshot, x []byte) {
	var m *moment
	_ = s.do(func() error {
		if m = s.moments[spanOf(x)]; m == nil {
			return nil
		}
		if err := s.downloadSaved(m); err != nil { // the snapshot lists x twice
			return err
		}
		m.snapshot, s.saved[spanOf(snapshot)] = snapshot, m
		return s.stream.Copy(m.saved(), m.live, len(x)/4)
	})
	if m == nil {
		copy(snapshot, x)
	}
}

// DiscardSaved cancels the copies that Save has left on the GPU.
func (s *Store) DiscardSaved() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.saved)
}

// DownloadSaved completes the copies that Save has left on the GPU.
func (s *Store) DownloadSaved() error {
	return s.do(func() error {
		for _, m := range s.saved {
			if err := s.downloadSaved(m); err != nil {
				return err
			}
		}
		return nil
	})
}

// DownloadSavedRange makes snapshot[lo:hi] current. DownloadSaved returns any error.
func (s *Store) DownloadSavedRange(snapshot []byte, lo, hi int) {
	_ = s.do(func() error {
		if m := s.saved[spanOf(snapshot)]; m != nil {
			return s.download(snapshot[lo:hi], m.saved()+cuda.Pointer(lo))
		}
		return nil
	})
}

func (s *Store) downloadSaved(m *moment) error {
	if s.saved[spanOf(m.snapshot)] != m {
		return nil
	}
	err := s.download(m.snapshot, m.saved())
	if err == nil {
		delete(s.saved, spanOf(m.snapshot))
	}
	return err
}
