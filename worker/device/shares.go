package device

import "github.com/gorun-ml/gorun/kernels/cuda"

// A share is the part of an array that this rank reduces for all ranks of its host. In a multi-host job, it is then
// all-reduced across the hosts:
//
//	devices   a0 b0, a1 b1 ──► a0+a1 ─┐                           ┌─► a, to all ranks
//	host                              └─ all-reduce with others ──┘
type share struct {
	of         []cuda.Pointer // the array's address on each rank
	n          int            // the array's length, rounded up to a multiple of 4
	first, end int
	host       []float32
	sums       int // offset in peers.sums
}

// Divide splits each array that was passed to Expose into one share per rank of this host, for ReduceScatter and
// AllGather, which replace Sum. Programs then signal an array's gradients once the whole array is complete.
func (g *GPU) Divide(arrays [][]float32) error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	p := &g.peers
	for _, x := range arrays {
		w := g.mirrors.find(x)
		w.shared = true
		s := share{n: (len(x) + 3) / 4 * 4}
		s.first, s.end = cuda.ShareOf(s.n, p.rank, len(p.places))
		s.sums = p.sums.add(s.end - s.first)
		for _, at := range p.places {
			s.of = append(s.of, at+w.at-p.own)
		}
		p.shares = append(p.shares, s)
	}
	g.version++
	if err := p.sums.alloc(g.device); err != nil {
		return g.wrap(err)
	}
	for i := range p.shares {
		if s := &p.shares[i]; s.end > s.first {
			s.host = p.sums.host(s.sums, s.end-s.first)
		}
	}
	return nil
}

// ReduceScatter sums this rank's share of an array over the ranks of the host, overlapping with compute, and
// returns it in host memory. The array must be complete on all ranks. The caller owns the sums until AllGather.
// ReduceScatter avoids the gradient download stream, which waits for every gradient in turn.
func (g *GPU) ReduceScatter(array int) (sums []float32, err error) {
	leave, err := g.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	p := &g.peers
	s := &p.shares[array]
	to := p.sums.at.At(s.sums)
	if err := cuda.SumShare(g.up, to, s.of, p.rank, s.n); err != nil {
		return nil, g.wrap(err)
	}
	if err := g.up.Download(bytesOf(s.host), to); err != nil {
		return nil, g.wrap(err)
	}
	return s.host, g.wrap(g.up.Synchronize())
}

// AllGather copies this rank's shares from host memory to all ranks' GPUs, and waits for the copies. The arrays are
// complete once AllGather has returned on all ranks. No rank may call it until all ranks have finished with their
// local values.
func (g *GPU) AllGather() error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	rank := g.peers.rank
	for _, s := range g.peers.shares {
		own := s.of[rank].At(s.first)
		if err := g.upload(own, bytesOf(s.host)); err != nil {
			return g.wrap(err)
		}
		for i := 1; i < len(s.of); i++ { // each rank starts with a different peer
			to := s.of[(rank+i)%len(s.of)].At(s.first)
			if err := g.compute.Copy(to, own, len(s.host)); err != nil {
				return g.wrap(err)
			}
		}
	}
	return g.synchronize()
}
