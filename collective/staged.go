package collective

import (
	"github.com/gorun-ml/gorun/kernels"
)

// swap is the shared-memory all-reduce for two ranks whose vectors are in private memory. Each rank copies its
// vector piece by piece to its area (its scratch buffer in shared memory), and reduces the peer's pieces into its
// own vector. While a rank reduces piece k, the peer may be copying piece k+1:
//
//	copy 0, tick, copy 1, tick, reduce 0, copy 2, tick, reduce 1, …
//
// Piece k overwrites piece k−4. This is safe because the peer reduced piece k−4 before it published piece k−2, and
// this rank has already waited for that piece.
func (s *shared) swap(x kernels.Vector, op kernels.Op) error {
	s.copying.begin(swapped, len(x.Bytes))
	defer s.copying.end()
	fold := kernels.Folder(op, x.Type)
	mine, theirs := s.stages(s.me), s.stages(1-s.me)
	piece := min(stageBytes, len(mine)/stages) &^ 63
	count := (len(x.Bytes) + piece - 1) / piece
	at := func(k int) []byte { return x.Bytes[k*piece : min((k+1)*piece, len(x.Bytes))] }
	first := s.tick + 1 // the tick of piece 0
	for k := range count + 1 {
		if k < count {
			s.copying.put(mine[k%stages*piece:], at(k))
			s.publish()
		}
		if k > 0 {
			p := at(k - 1)
			if err := s.awaitOne(1-s.me, first+uint32(k-1)); err != nil {
				return err
			}
			fold(p, theirs[(k-1)%stages*piece:][:len(p)])
			if op == kernels.Average {
				kernels.Divide(kernels.Vector{Type: x.Type, Bytes: p}, 2)
			}
		}
	}
	return nil
}

// scatter is the shared-memory all-reduce for vectors in private memory. The vector is divided into one part per
// rank, which that rank reduces. Each part is processed in pieces, and each piece goes through three phases:
//
//	out     copy the data that the peers reduce to this rank's staging buffers in shared memory
//	reduce  reduce this rank's piece across all ranks, into x and into a staging buffer
//	in      copy the peers' results from their staging buffers into x
//
// The phases of successive pieces overlap. At each "tick", the rank signals its peers by advancing its clock:
//
//	out 0, tick, out 1, tick, reduce 0, tick, in 0, out 2, tick, reduce 1, tick, in 1, …
//
// In the staging buffers, piece k overwrites piece k−4, which no peer still needs. Before "in k−2", this rank
// waited for the peers' tick of "reduce k−2", which they publish after "in k−3".
func (s *shared) scatter(x kernels.Vector, op kernels.Op) error {
	s.copying.begin(scattered, len(x.Bytes))
	defer s.copying.end()
	n := len(s.ranks)
	longest := 0
	for r := range n {
		lo, hi := s.part(x, r)
		longest = max(longest, hi-lo)
	}
	piece := min(stageBytes, len(s.stages(s.me))/(n*stages)) &^ 63
	count := (longest + piece - 1) / piece
	first := s.tick
	for k := range count + 1 {
		if k < count {
			s.out(x, k, piece)
			s.publish()
		}
		if k == 0 {
			continue
		}
		// The ticks follow out 0, out 1, reduce 0, out 2, reduce 1, and so on. The last round has no out.
		if err := s.await(first + tickOut(k-1)); err != nil {
			return err
		}
		s.reducePiece(x, op, k-1, piece)
		s.publish()
		if err := s.await(first + tickFold(k-1, count)); err != nil {
			return err
		}
		s.in(x, k-1, piece)
	}
	return nil
}

func tickOut(k int) uint32 {
	if k == 0 {
		return 1
	}
	return uint32(2 * k)
}

func tickFold(k, count int) uint32 {
	if k == count-1 {
		return uint32(2 * count) // the last round has no out
	}
	return uint32(2*k + 3)
}

// stages returns the staging buffers in rank r's shared memory, through which vectors in private memory are copied.
func (s *shared) stages(r int) []byte { return s.board.Area(s.ranks[r])[stagesAt:endedAt] }

// stage returns rank r's staging buffer for piece k of the part of the vector that rank p reduces. piece is the
// piece size in bytes.
func (s *shared) stage(r, p, k, piece int) []byte {
	return s.stages(r)[(k%stages*len(s.ranks)+p)*piece:][:piece]
}

// piece returns piece k of the part of x that rank p reduces, given the piece size in bytes. The result may be
// empty.
func (s *shared) piece(x kernels.Vector, p, k, piece int) []byte {
	lo, hi := s.part(x, p)
	return x.Bytes[min(lo+k*piece, hi):min(lo+(k+1)*piece, hi)]
}

// out copies to this rank's staging buffers the data that its peers will reduce: piece k of each peer's part of x.
// The argument piece is the piece size in bytes.
func (s *shared) out(x kernels.Vector, k, piece int) {
	for p := range s.ranks {
		if p != s.me {
			s.copying.put(s.stage(s.me, p, k, piece), s.piece(x, p, k, piece))
		}
	}
}

// reducePiece reduces piece k of this rank's part of the vector across all ranks. It stores the result in x, and in
// a staging buffer for the peers to read.
func (s *shared) reducePiece(x kernels.Vector, op kernels.Op, k, piece int) {
	mine := s.piece(x, s.me, k, piece)
	for r := range s.ranks {
		s.sources[r] = s.stage(r, s.me, k, piece)[:len(mine)]
	}
	result := s.sources[s.me]
	s.sources[s.me] = mine
	f := reducerFor(x, op)
	for lo := 0; lo < len(mine); lo += blockBytes {
		hi := min(lo+blockBytes, len(mine))
		sum := s.sum[:hi-lo]
		s.reduce(&f, sum, lo, hi)
		copy(mine[lo:hi], sum)
		s.copying.put(result[lo:], sum)
	}
}

// in copies the peers' results for piece k from their staging buffers into x. The argument piece is the piece size
// in bytes.
func (s *shared) in(x kernels.Vector, k, piece int) {
	for p := range s.ranks {
		if p != s.me {
			copy(s.piece(x, p, k, piece), s.stage(p, p, k, piece))
		}
	}
}

// scatterParts is the shared-memory reduce-scatter for vectors in private memory. It runs the "out" and "reduce"
// phases of shared.scatter, and stores the result in dst. In the staging buffers, piece k overwrites piece k−4.
// That is safe because the peers reduced piece k−4 before they published piece k−3.
func (s *shared) scatterParts(dst, src kernels.Vector, op kernels.Op) error {
	s.copying.begin(scatteredParts, len(src.Bytes))
	defer s.copying.end()
	f, part := reducerFor(dst, op), len(dst.Bytes)
	piece := min(stageBytes, len(s.stages(s.me))/(len(s.ranks)*stages)) &^ 63
	for k := range (part + piece - 1) / piece {
		s.out(src, k, piece)
		s.publish()
		if err := s.await(s.tick); err != nil {
			return err
		}
		mine := dst.Bytes[k*piece : min((k+1)*piece, part)]
		for r := range s.ranks {
			s.sources[r] = s.stage(r, s.me, k, piece)
		}
		s.sources[s.me] = s.piece(src, s.me, k, piece)
		for lo := 0; lo < len(mine); lo += blockBytes {
			hi := min(lo+blockBytes, len(mine))
			sum := s.sum[:hi-lo]
			s.reduce(&f, sum, lo, hi)
			copy(mine[lo:hi], sum)
		}
	}
	return nil
}

// gatherPieces is the shared-memory all-gather for inputs in private memory. longest is the size in bytes of the
// largest input. Piece by piece, each rank copies its own input to its staging buffers and copies the other inputs
// from the peers' staging buffers.
func (s *shared) gatherPieces(v view, longest int) error {
	s.copying.begin(gathered, longest)
	defer s.copying.end()
	size := min(stageBytes, len(s.stages(s.me))/stages) &^ 63
	for k := range (longest + size - 1) / size {
		place := k % stages * size
		s.copying.put(s.stages(s.me)[place:], slice(v.bytes(s.me, s.me+1), k, size))
		s.publish()
		if err := s.await(s.tick); err != nil {
			return err
		}
		for r := range s.ranks {
			if r != s.me {
				copy(slice(v.bytes(r, r+1), k, size), s.stages(r)[place:])
			}
		}
	}
	return nil
}

// spread is the shared-memory broadcast for a vector in private memory. The root copies x through its staging
// buffers, and runs up to 4 pieces ahead of the readers.
func (s *shared) spread(x []byte, root int) error {
	s.copying.begin(spread, len(x))
	defer s.copying.end()
	size := min(stageBytes, len(s.stages(root))/stages) &^ 63
	for k := range (len(x) + size - 1) / size {
		p, place := slice(x, k, size), s.stages(root)[k%stages*size:]
		if s.me != root {
			if err := s.awaitOne(root, s.tick+1); err != nil {
				return err
			}
			copy(p, place)
		} else {
			if k >= stages {
				if err := s.await(s.tick + 1 - stages); err != nil {
					return err
				}
			}
			s.copying.put(place, p)
		}
		s.publish()
	}
	return s.await(s.tick)
}

// slice splits p into pieces of size bytes and returns piece k, which may be empty.
func slice(p []byte, k, size int) []byte { return p[min(k*size, len(p)):min((k+1)*size, len(p))] }
