package tcp

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// BenchmarkRoundTrip measures a frame's round trip over loopback, with blocking calls and with non-blocking flows.
func BenchmarkRoundTrip(b *testing.B) {
	for name, m := range map[string]struct {
		spin              time.Duration
		driven, encrypted bool
	}{
		"blocking": {}, "driven": {-1, true, false}, "spinning": {50 * time.Microsecond, true, false},
		"encrypted": {-1, true, true},
	} {
		for _, n := range []int{4, 4 << 10, 64 << 10, 1 << 20, 16 << 20} {
			b.Run(fmt.Sprintf("%s/bytes=%d", name, n), func(b *testing.B) { roundTrip(b, n, m.spin, m.driven, m.encrypted) })
		}
	}
}

// BenchmarkJoin measures the time from starting a generation after a failure until all ranks have exchanged a
// frame, with and without connection reuse.
func BenchmarkJoin(b *testing.B) {
	for _, n := range []int{4, 16} {
		for _, encrypted := range []bool{false, true} {
			for _, kept := range []bool{false, true} {
				b.Run(fmt.Sprintf("ranks=%d/encrypted=%v/kept=%v", n, encrypted, kept), func(b *testing.B) { benchmarkJoin(b, n, encrypted, kept) })
			}
		}
	}
}

func benchmarkJoin(b *testing.B, n int, encrypted, kept bool) {
	s := &survivors{t: b}
	for range n {
		c := testConfig()
		c.Encrypt = encrypted
		f, err := Listen(c)
		if err != nil {
			b.Fatal(err)
		}
		defer f.Close()
		s.fabrics = append(s.fabrics, f)
	}
	begin := func(gen int) {
		s.join(uint64(gen))
		if err := s.talk([]byte("x"), 0); err != nil {
			b.Fatal(err)
		}
	}
	begin(1)
	for i := range b.N {
		b.StopTimer()
		s.meshes[i%n].Close(errors.New("try again"))
		for rank, m := range s.meshes {
			<-m.Done()
			m.Close(nil)
			if f := s.fabrics[rank]; !kept {
				f.mu.Lock()
				f.release()
				f.mu.Unlock()
			}
		}
		b.StartTimer()
		begin(2 + i)
	}
}

func roundTrip(b *testing.B, n int, spin time.Duration, driven, encrypted bool) {
	var peers []transport.Peer
	var fabrics []*Fabric
	for rank := range 2 {
		c := testConfig()
		c.Spin, c.Encrypt = spin, encrypted
		f, err := Listen(c)
		if err != nil {
			b.Fatal(err)
		}
		defer f.Close()
		fabrics = append(fabrics, f)
		peers = append(peers, transport.Peer{Rank: rank, Host: "h", Addr: f.Addr()})
	}
	echo := make(chan error, 1)
	go func() {
		m, err := fabrics[1].Mesh(b.Context(), 1, 1, peers)
		if err != nil {
			echo <- err
			return
		}
		defer m.Close(nil)
		c, err := m.Conn(0, 0)
		p := make([]byte, n)
		for i := 0; i < b.N && err == nil; i++ {
			err = turn(c, p, driven, false)
		}
		echo <- err
	}()
	m, err := fabrics[0].Mesh(b.Context(), 1, 0, peers)
	if err != nil {
		b.Fatal(err)
	}
	c, err := m.Conn(1, 0)
	if err != nil {
		b.Fatal(err)
	}
	p := make([]byte, n)
	b.SetBytes(int64(2 * n))
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		if err := turn(c, p, driven, true); err != nil {
			b.Fatal(err)
		}
	}
	b.StopTimer()
	if err := <-echo; err != nil {
		b.Fatal(err)
	}
	m.Close(nil)
}

// turn sends p and then receives it, or the reverse if first is false.
func turn(c transport.Conn, p []byte, driven, first bool) error {
	var idle transport.Waiting
	for _, sends := range []bool{first, !first} {
		if !driven {
			err := error(nil)
			if sends {
				err = c.Send(transport.Tag{}, p)
			} else {
				err = c.Recv(transport.Tag{}, p, nil)
			}
			if err != nil {
				return err
			}
			continue
		}
		l := c.(*lane)
		for done := false; !done; {
			var moved int
			var err error
			out, in := transport.Flow(l), transport.Flow(l)
			if sends {
				in = nil
				moved, done, err = l.Push(transport.Tag{}, p)
			} else {
				out = nil
				moved, done, err = l.Pull(transport.Tag{}, p, nil)
			}
			if err == nil && moved == 0 && !done {
				err = l.mesh.Wait(idle.Of(out, in))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
