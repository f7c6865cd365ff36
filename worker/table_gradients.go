package worker

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
)

// deliver sends the gradients of embedding rows to the ranks that hold the rows, in request order, and sums them
// there. It is collective.
func (l *tableLookUp) deliver() error {
	l.rows.begin()
	for peer, parts := range l.holds {
		coming := 0
		for c, part := range parts {
			for k, table := range l.list {
				for _, place := range l.asked[k].of[part] {
					l.rows.out = append(l.rows.out, rowAt(l.asked[k].grads, place, table.Width)...)
				}
				coming += len(l.served[c][k].to[peer]) * table.Width
			}
		}
		l.rows.seal(coming)
	}
	in, err := l.rows.swap(l.lane)
	if err == nil {
		l.sum(in)
	}
	return err
}

// sum adds up the embedding row gradients that this rank received for its shards (in), in rank order.
func (l *tableLookUp) sum(in []float32) {
	for c, share := range l.shares {
		for k, r := range share.ranges {
			r.sum.Packed = resized(r.sum.Packed, len(l.served[c][k].set.list)*(1+r.sum.Width))
			clear(r.sum.Packed)
		}
	}
	for peer := range l.holds {
		for c, share := range l.shares {
			for k, r := range share.ranges {
				for _, place := range l.served[c][k].to[peer] {
					_, sum := r.sum.At(int(place))
					vec.Add(sum, sum, in[:len(sum)])
					in = in[len(sum):]
				}
			}
		}
	}
	for c, share := range l.shares {
		for k, r := range share.ranges {
			r.number(l.served[c][k].set.list)
		}
	}
}

// number labels each summed gradient in r.sum with its row index from rows. It drops all-zero rows,
// which come from padding.
func (r *rowRange) number(rows []int32) {
	kept := r.sum.Packed[:0]
	for place, row := range rows {
		if _, sum := r.sum.At(place); !gradsync.AllZero(sum) {
			kept = append(append(kept, float32(row)), sum...)
		}
	}
	r.sum.Packed = kept
}

// squares returns the sum of squares of the shard's gradients.
func (s *tableShare) squares(squares *optim.Squares) float64 {
	*squares = optim.Squares{}
	for _, r := range s.ranges {
		for i := range r.sum.Len() {
			_, grad := r.sum.At(i)
			squares.Add(grad)
		}
	}
	return squares.Sum()
}
