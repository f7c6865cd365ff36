package device

import "github.com/gorun-ml/gorun/kernels/cuda"

// A share is the slice of an array that this rank sums over the GPUs of its host, as in a reduce-scatter. In a
// multi-host job, the sum is then all-reduced across the hosts. Here ranks 0 and 1 each hold an array [a b], and
// the share is a:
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

// Divide prepares for ReduceScatter and AllGather, which the caller then uses instead of Sum. It splits each array
// that was passed to Expose into slices (shares), one per rank of this host. Afterwards, a program reports the
// gradients in an array as ready only when the whole array is complete.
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

// ReduceScatter sums this rank's slice of an array (see Divide) over the ranks of the host, and returns the sums in
// host memory. The array must be complete on all ranks. The caller owns the sums until AllGather. The work overlaps
// with compute. It does not use the CUDA stream for gradient downloads, because that stream waits for every
// gradient in turn.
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

// AllGather copies the sums that ReduceScatter returned from host memory into the arrays on all ranks' GPUs, and
// waits for the copies. The arrays are complete once AllGather has returned on all ranks. Because it overwrites
// them, no rank may call it while another rank still needs their old values.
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
