package transporttest

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"testing"
	"unsafe"

	"github.com/gorun-ml/gorun/collective/transport"
)

// sizes lists frame sizes around every threshold that a transport may have.
var sizes = append([]int{
	0, 1, 3, 8, 27, 28, 29, 63, 64, 65, 1000, 4096, 8191, 8192, 8193, 16<<10 - 36, 16 << 10, 16<<10 + 1,
	64<<10 - 1, 64 << 10, 128<<10 - 1, 128 << 10, 128<<10 + 1, 1<<20 + 3,
}, larger...)

// noise returns n pseudorandom bytes for the seed. It uses AES, which is fast even under the race detector.
func noise(seed uint64, n int) []byte {
	var key, iv [aes.BlockSize]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	block, err := aes.NewCipher(key[:])
	if err != nil {
		panic(err) // the key size is valid
	}
	b := make([]byte, n)
	cipher.NewCTR(block, iv[:]).XORKeyStream(b, b)
	return b
}

// mixed returns the XOR of a and b. That is the expected result of the reduction that mixer returns.
func mixed(a, b []byte) []byte {
	c := make([]byte, len(a))
	subtle.XORBytes(c, a, b)
	return c
}

func tag(seq int) transport.Tag { return transport.Tag{Seq: uint32(seq), Step: 3, Kind: 1, Bytes: 12} }

// mixer returns a Fold that XORs bytes and validates its arguments. The Fold operates on copies of its slices,
// because the race detector checks a whole copy at once rather than byte by byte.
func mixer(t *testing.T, total int) transport.Fold {
	seen := 0
	return func(dst, src []byte) {
		if len(dst) != len(src) || len(dst) == 0 {
			t.Errorf("fold of %d bytes into %d", len(src), len(dst))
			return
		}
		if off := uintptr(unsafe.Pointer(unsafe.SliceData(src))) % 8; off != 0 {
			t.Errorf("fold of %d bytes from memory %d bytes past a multiple of 8", len(src), off)
		}
		seen += len(src)
		if seen%64 != 0 && seen != total {
			t.Errorf("a fold ends at byte %d of %d", seen, total)
		}
		copy(dst, mixed(bytes.Clone(dst), bytes.Clone(src)))
	}
}

func testFrames(t *testing.T, s setup) {
	w := joined(t, s, 2)
	defer w.close()
	w.each(func(rank int) error {
		c := w.conn(rank, 1-rank, 0)
		for i, n := range sizes {
			for j, fold := range []bool{false, true} {
				sent := noise(uint64(i), n)
				if rank == 0 {
					if err := c.Send(tag(2*i+j), sent); err != nil {
						return err
					}
					continue
				}
				got := noise(99, n)
				want := sent
				var f transport.Fold
				if fold {
					f = mixer(t, n)
					want = mixed(noise(99, n), sent)
				}
				if err := c.Recv(tag(2*i+j), got, f); err != nil {
					return fmt.Errorf("%d bytes, fold %v: %w", n, fold, err)
				}
				if !bytes.Equal(got, want) {
					return fmt.Errorf("%d bytes, fold %v: received data differs from sent data", n, fold)
				}
			}
		}
		return nil
	})
}

func testEager(t *testing.T, s setup) {
	w := joined(t, s, 2)
	defer w.close()
	w.each(func(rank int) error {
		c := w.conn(rank, 1-rank, 0)
		p := make([]byte, transport.EagerBytes)
		for round := range 20 {
			for i := range transport.EagerFrames {
				if err := c.Send(tag(round+i), p); err != nil {
					return err
				}
			}
			for i := range transport.EagerFrames {
				if err := c.Recv(tag(round+i), p, nil); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// exchange sends one frame (out) on c while it receives another (in).
func exchange(c transport.Conn, seq int, out, in []byte) error {
	sent := make(chan error, 1)
	go func() { sent <- c.Send(tag(seq), out) }()
	err := c.Recv(tag(seq), in, nil)
	e := <-sent
	if err == nil {
		err = e
	}
	return err
}

func testDuplex(t *testing.T, s setup) {
	w := joined(t, s, 2)
	defer w.close()
	const n = 12<<20 + 5
	frames := [][]byte{noise(0, n), noise(1, n)}
	w.each(func(rank int) error {
		in := make([]byte, n)
		if err := exchange(w.conn(rank, 1-rank, 0), 0, frames[rank], in); err != nil {
			return err
		}
		if !bytes.Equal(in, frames[1-rank]) {
			return errors.New("received data differs from sent data")
		}
		return nil
	})
}

func testLanes(t *testing.T, s setup) {
	const n, lanes, rounds = 3, 6, 12
	w := joined(t, s, n)
	defer w.close()
	w.each(func(rank int) error {
		var work sync.WaitGroup
		for peer := range n {
			for lane := range lanes {
				if peer == rank {
					continue
				}
				work.Go(func() {
					c := w.conn(rank, peer, lane)
					if again := w.conn(rank, peer, lane); again != c {
						t.Errorf("rank %d: lane %d to rank %d differs on the second call", rank, lane, peer)
					}
					for round := range rounds {
						size := 1 + (lane+1)*round*round*700
						out, in := make([]byte, size+8), make([]byte, size+8)
						binary.LittleEndian.PutUint64(out, uint64(rank*1000000+peer*10000+lane*100+round))
						if err := exchange(c, round, out, in); err != nil {
							t.Errorf("rank %d, lane %d to rank %d: %v", rank, lane, peer, err)
							return
						}
						if got, want := binary.LittleEndian.Uint64(in), uint64(peer*1000000+rank*10000+lane*100+round); got != want {
							t.Errorf("rank %d, lane %d, round %d: got frame %d, want %d", rank, lane, round, got, want)
						}
					}
				})
			}
		}
		work.Wait()
		return nil
	})
}

func testWrongLane(t *testing.T, s setup) {
	w := joined(t, s, 2)
	defer w.close()
	for _, c := range []struct{ peer, lane int }{{1, -1}, {1, transport.MaxLanes}, {2, 0}, {-1, 0}, {0, 0}} {
		if _, err := w.meshes[0].Conn(c.peer, c.lane); err == nil {
			t.Errorf("rank 0 has got lane %d to rank %d", c.lane, c.peer)
		}
	}
	w.conn(0, 1, transport.MaxLanes-1)
}

func testAllocations(t *testing.T, s setup) {
	for _, n := range []int{4, transport.EagerBytes, 1 << 20} {
		for _, f := range []transport.Fold{nil, func(dst, src []byte) {}} {
			if got := allocationsOfFrames(t, s, n, f); got != 0 {
				t.Errorf("%d bytes, fold %v: %v allocations per round trip, want none", n, f != nil, got)
			}
		}
	}
}

// allocationsOfFrames returns the allocations per round trip of an n-byte frame. Each size uses its own mesh, and
// therefore has its own timeout.
func allocationsOfFrames(t *testing.T, s setup, n int, f transport.Fold) float64 {
	w := joined(t, s, 2)
	defer w.close()
	rounds := 50
	if n > transport.EagerBytes {
		rounds = 10
	}
	a, b := w.conn(0, 1, 0), w.conn(1, 0, 0)
	there, back := make([]byte, n), make([]byte, n)
	var echo sync.WaitGroup
	echo.Go(func() {
		for range 10 + calls(rounds) {
			if b.Recv(tag(1), back, f) != nil || b.Send(tag(2), back) != nil {
				return
			}
		}
	})
	round := func() {
		if err := a.Send(tag(1), there); err != nil {
			t.Error(err)
		}
		if err := a.Recv(tag(2), there, f); err != nil {
			t.Error(err)
		}
	}
	for range 10 {
		round()
	}
	got := leastAllocations(rounds, round)
	wait(t, &echo)
	return got
}
