package conv

import (
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// transposing estimates the time to transpose or transform n elements.
func transposing(n int) time.Duration { return 2 * parallel.Elements(n) }

// transpose stores the transpose of a rows × cols matrix (from) in a cols × rows matrix (to). fromStep and toStep
// are their row strides in elements.
func (l *level) transpose(to []float32, toStep int, from []float32, fromStep, rows, cols int) {
	// Check the bounds of the last block, because the assembly does not.
	_, _ = to[(cols-1)*toStep+rows-1], from[(rows-1)*fromStep+cols-1]
	if l.kind == portable {
		for i := range rows {
			for j, v := range from[i*fromStep:][:cols] {
				to[j*toStep+i] = v
			}
		}
		return
	}
	q := square{fromStep: 4 * fromStep, toStep: 4 * toStep}
	for i := 0; i < rows; i += l.lanes {
		q.rows = min(l.lanes, rows-i)
		l.setMask(&q.store, q.rows)
		l.setMask(&q.load, l.lanes)
		for j := 0; j < cols; j += l.lanes {
			if q.cols = cols - j; q.cols >= l.lanes {
				q.cols = l.lanes
			} else {
				l.setMask(&q.load, q.cols)
			}
			q.from, q.to = &from[i*fromStep+j], &to[j*toStep+i]
			l.square(&q)
		}
	}
}
