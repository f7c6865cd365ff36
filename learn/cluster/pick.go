package cluster

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/learn/table"
)

// A pick is a table row that was chosen as a candidate for a cluster center, in the form that is sent to all ranks.
// The per-column offsets that preserve float32 precision (see matrix.Shift) have been subtracted from its values.
type pick struct {
	Row      int
	Distance float64
	Index    []int32
	Values   []float32
}

func (s *space) pick(b *table.Block, row int, distance float64) pick {
	index, values := matrix.Row(b, s.Columns, row)
	return pick{Row: b.First + row, Distance: distance, Index: slices.Clone(index), Values: slices.Clone(values)}
}

// spread writes a row in dense form to its first argument. A sparse row is given as column indices and values. For
// a dense row, index is empty.
func (s *space) spread(to []float32, index []int32, values []float32) {
	if len(index) < len(values) {
		copy(to, values)
		return
	}
	clear(to[:s.Columns])
	for at, j := range index {
		to[j] = values[at]
	}
}

// gather all-gathers the candidate rows that each rank picked, and returns them sorted by row number. It is
// collective.
func (s *space) gather(own []pick) ([]pick, error) {
	var message bytes.Buffer
	if err := gob.NewEncoder(&message).Encode(own); err != nil {
		return nil, err
	}
	messages, err := ranks.Gather(s.Session, message.Bytes())
	if err != nil {
		return nil, err
	}
	var all []pick
	for rank, theirs := range messages {
		var picks []pick
		if err := gob.NewDecoder(bytes.NewReader(theirs)).Decode(&picks); err != nil {
			return nil, fmt.Errorf("decoding the candidate rows of rank %d: %w", rank, err)
		}
		all = append(all, picks...)
	}
	slices.SortFunc(all, func(a, b pick) int { return a.Row - b.Row })
	return all, nil
}
