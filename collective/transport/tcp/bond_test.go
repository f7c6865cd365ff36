package tcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// survivors is a set of fabrics that persist across generations.
type survivors struct {
	t       testing.TB
	fabrics []*Fabric
	meshes  []*Mesh
}

// join makes all fabrics join a generation. Each fabric's index is its rank.
func (s *survivors) join(gen uint64) {
	s.t.Helper()
	var addrs []string
	for _, f := range s.fabrics {
		addrs = append(addrs, f.Addr())
	}
	s.meshes = make([]*Mesh, len(s.fabrics))
	s.each(func(rank int) error {
		m, err := s.fabrics[rank].Mesh(s.t.Context(), gen, rank, threePeers(addrs...))
		if err == nil {
			s.meshes[rank] = m.(*Mesh)
		}
		return err
	})
	if s.t.Failed() {
		s.t.FailNow()
	}
}

func (s *survivors) each(f func(rank int) error) {
	s.t.Helper()
	var ranks sync.WaitGroup
	for rank := range s.fabrics {
		ranks.Go(func() {
			if err := f(rank); err != nil {
				s.t.Errorf("rank %d: %v", rank, err)
			}
		})
	}
	ranks.Wait()
}

// talk makes each rank send p to every other rank on a lane, and returns their errors.
func (s *survivors) talk(p []byte, lane int) error {
	errs := make([]error, len(s.fabrics))
	s.each(func(rank int) error {
		var sends sync.WaitGroup
		defer sends.Wait()
		got := make([]byte, len(p))
		for peer := range s.fabrics {
			if peer == rank {
				continue
			}
			c, err := s.meshes[rank].Conn(peer, lane)
			if err == nil {
				sends.Go(func() { c.Send(transport.Tag{}, p) }) // Recv reports any failure
				err = c.Recv(transport.Tag{}, got, nil)
			}
			if err != nil {
				errs[rank] = err
				return nil
			}
			if !bytes.Equal(got, p) {
				return fmt.Errorf("rank %d has sent something else", peer)
			}
		}
		return nil
	})
	return errors.Join(errs...)
}

// connections describes each connection of a rank's mesh by peer, lane and endpoints.
func (s *survivors) connections(rank int) (all []string) {
	m := s.meshes[rank]
	m.mu.Lock()
	defer m.mu.Unlock()
	for peer, c := range m.controls {
		all = append(all, fmt.Sprint(m.peers[peer].Addr, " ", c.conn.LocalAddr(), " ", c.conn.RemoteAddr()))
	}
	for key, l := range m.lanes {
		all = append(all, fmt.Sprint(m.peers[key.peer].Addr, " ", key.number, " ", l.conn.LocalAddr(), " ", l.conn.RemoteAddr()))
	}
	slices.Sort(all)
	return all
}

// Surviving ranks reuse their connections in the next generation, even if data was in flight and their rank numbers
// change.
func TestBonds(t *testing.T) {
	for name, encrypt := range map[string]bool{"plain": false, "encrypted": true} {
		t.Run(name, func(t *testing.T) {
			c := testConfig()
			c.Encrypt, c.Linger = encrypt, 10*time.Second
			s := &survivors{t: t}
			for range 4 {
				s.fabrics = append(s.fabrics, listen(t, c))
			}
			s.join(1)
			small, large := []byte("small"), bytes.Repeat([]byte("large"), maxDrain/10)
			if err := s.talk(small, 0); err != nil {
				t.Fatal(err)
			}
			for gen := uint64(2); gen < 5; gen++ {
				talked := make(chan error, 1)
				go func() { talked <- s.talk(large, 0) }()
				if gen%2 == 0 { // shrink the world, which renumbers the ranks
					s.fabrics[1].Kill()
				} else {
					s.meshes[1].Close(errors.New("try again"))
				}
				<-talked
				had := map[*Fabric][]string{}
				for rank, f := range s.fabrics {
					had[f] = s.connections(rank)
				}
				for _, m := range s.meshes {
					<-m.Done()
					m.Close(nil)
				}
				if gen%2 == 0 {
					s.fabrics = slices.Delete(s.fabrics, 1, 2)
				}
				slices.Reverse(s.fabrics)
				s.join(gen)
				if err := errors.Join(s.talk(small, 0), s.talk(large, 0)); err != nil {
					t.Fatal(err)
				}
				for rank, f := range s.fabrics {
					for _, c := range s.connections(rank) {
						if !slices.Contains(had[f], c) {
							t.Errorf("generation %d: rank %d has made a connection anew: %s\nit had\n%q", gen, rank, c, had[f])
						}
					}
				}
			}
			for _, m := range s.meshes {
				m.Close(nil)
			}
		})
	}
}

// failed returns two ranks whose first generation has failed.
func failed(t *testing.T) *survivors {
	s := &survivors{t: t, fabrics: []*Fabric{listen(t, testConfig()), listen(t, testConfig())}}
	s.join(1)
	if err := s.talk([]byte("x"), 3); err != nil {
		t.Fatal(err)
	}
	s.meshes[0].Close(errors.New("try again"))
	<-s.meshes[1].Done()
	s.meshes[1].Close(nil)
	return s
}

// Requesting a lane from a failed generation does not disturb the next generation.
func TestLateLanes(t *testing.T) {
	s := failed(t)
	if _, err := s.meshes[0].Conn(1, 5); err == nil {
		t.Error("a mesh that has ended has made a lane")
	}
	s.join(2)
	if err := s.talk([]byte("x"), 5); err != nil {
		t.Error(err)
	}
}

// Joining does not hang if one side has lost a bond or uses it for a different generation.
func TestBrokenBonds(t *testing.T) {
	for lost := range 2 {
		t.Run(fmt.Sprintf("lost by rank %d", lost), func(t *testing.T) {
			s := failed(t)
			f := s.fabrics[lost]
			f.mu.Lock()
			f.release()
			f.mu.Unlock()
			s.join(2)
			if err := s.talk([]byte("x"), 3); err != nil {
				t.Error(err)
			}
		})
	}
	for ahead := range 2 {
		t.Run(fmt.Sprintf("rank %d is ahead", ahead), func(t *testing.T) {
			s := failed(t)
			peers := threePeers(s.fabrics[0].Addr(), s.fabrics[1].Addr())
			ctx, cancel := context.WithCancel(t.Context())
			behind := make(chan error, 1)
			go func() {
				_, err := s.fabrics[1-ahead].Mesh(ctx, 2, 1-ahead, peers)
				behind <- err
			}()
			first := make(chan error, 1)
			go func() {
				m, err := s.fabrics[ahead].Mesh(t.Context(), 3, ahead, peers)
				if err == nil {
					s.meshes[ahead] = m.(*Mesh)
				}
				first <- err
			}()
			if ahead == 0 { // only the dialer learns that its generation is stale
				if err := <-behind; !errors.Is(err, transport.ErrStale) {
					t.Errorf("rank 1 ends with %v, want to hear that generation 2 is over", err)
				}
			} else {
				cancel()
				<-behind
			}
			cancel()
			m, err := s.fabrics[1-ahead].Mesh(t.Context(), 3, 1-ahead, peers)
			if err = errors.Join(err, <-first); err != nil {
				t.Fatal(err)
			}
			s.meshes[1-ahead] = m.(*Mesh)
			if err := s.talk([]byte("x"), 3); err != nil {
				t.Error(err)
			}
		})
	}
}

// An idle lane may break while its control connection survives. It then has no bytes to drain.
func TestBrokenLaneIsNotReused(t *testing.T) {
	c := testConfig()
	c.Linger = 10 * time.Second
	s := &survivors{t: t, fabrics: []*Fabric{listen(t, c), listen(t, c)}}
	s.join(1)
	if err := s.talk([]byte("before"), 0); err != nil {
		t.Fatal(err)
	}
	for rank, m := range s.meshes {
		if err := m.lanes[laneKey{1 - rank, 0}].plain.CloseWrite(); err != nil {
			t.Fatal(err)
		}
	}
	if s.talk([]byte("during"), 0) == nil {
		t.Fatal("the broken lane works")
	}
	for _, m := range s.meshes {
		<-m.ended
	}
	s.join(2)
	if err := s.talk([]byte("after"), 0); err != nil {
		t.Errorf("in the next generation: %v", err)
	}
}
