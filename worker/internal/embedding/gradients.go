package embedding

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// clearGradients sets the gradients of the requested rows to zero.
func (l *lookup) clearGradients() {
	for k := range l.asked {
		a := &l.asked[k]
		a.grads = resized(a.grads, len(a.values))
		clear(a.grads)
	}
}

// deliver sends the gradients of the requested rows to the ranks that hold the rows, and sums them there. It is
// collective.
func (l *lookup) deliver() error {
	l.rows.begin()
	for peer, slots := range l.Slots {
		coming := 0
		for c, slot := range slots {
			for k, table := range l.tables {
				for _, place := range l.asked[k].of[slot] {
					l.rows.out = append(l.rows.out, rowAt(l.asked[k].grads, place, table.Width)...)
				}
				coming += len(l.served[c][k].to[peer]) * table.Width
			}
		}
		l.rows.seal(coming)
	}
	in, err := l.rows.swap(l.Lane)
	if err == nil {
		l.sum(in)
	}
	return err
}

// eachShard calls f for each embedding table shard that this rank holds. It passes the shard's summed gradient, and
// the rows of the shard that the ranks have requested.
func (l *lookup) eachShard(f func(sum *tensor.Rows, served *servedRows)) {
	for c, shards := range l.shards {
		for k, shard := range shards {
			if shard != nil {
				f(shard.Rows[0], &l.served[c][k])
			}
		}
	}
}

// sum adds up the embedding gradients that this rank received for the rows that it holds. It adds them in rank
// order, so that a row's owner and its backup get bit-identical sums.
func (l *lookup) sum(in []float32) {
	l.eachShard(func(sum *tensor.Rows, served *servedRows) {
		sum.Packed = resized(sum.Packed, len(served.set.list)*(1+sum.Width))
		clear(sum.Packed)
	})
	for peer := range l.Slots {
		l.eachShard(func(sum *tensor.Rows, served *servedRows) {
			for _, place := range served.to[peer] {
				_, grad := sum.At(int(place))
				vec.Add(grad, grad, in[:len(grad)])
				in = in[len(grad):]
			}
		})
	}
	l.eachShard(label)
}

// label stores with each row of the sparse gradient sum its row index, taken from served. It drops all-zero rows,
// which come from padding, as is done for replicated tables with sparse gradients.
func label(sum *tensor.Rows, served *servedRows) {
	kept := sum.Packed[:0]
	for place, row := range served.set.list {
		if _, grad := sum.At(place); !gradsync.AllZero(grad) {
			kept = append(append(kept, float32(row)), grad...)
		}
	}
	sum.Packed = kept
}

// AddSquares adds this rank's contribution to the global gradient norm to squares: the squared gradients of the
// embedding rows that it owns. Backup rows are not counted.
func (t *Tables) AddSquares(squares *optim.Squares) {
	for _, shard := range t.shards[0] {
		for i := 0; shard != nil && i < shard.Rows[0].Len(); i++ {
			_, grad := shard.Rows[0].At(i)
			squares.Add(grad)
		}
	}
}
