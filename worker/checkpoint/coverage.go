package checkpoint

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// coverage tracks the headers of a checkpoint's files, to verify that they contain each element exactly once.
type coverage struct {
	left    int64    // bytes in all files that are not yet assigned to a tensor
	tensors []Tensor // whole tensors, without data
	spans   [][]span // by tensor
	index   map[string]int
}

// span is the range [from, to) of a tensor shard's elements that one checkpoint file contains. The field all is the
// shard's total element count.
type span struct {
	cut           cut.Cut
	from, to, all int
}

// add records the tensor ranges in the header of the checkpoint's next file. It returns a Piece without data for
// each entry.
func (l *coverage) add(entries []entry, metadata map[string]string) ([]Piece, error) {
	var fractions []fraction
	if text, ok := metadata[fractionKey]; ok {
		if err := json.Unmarshal([]byte(text), &fractions); err != nil {
			return nil, fmt.Errorf("%s: %w", fractionKey, err)
		}
	}
	of := make(map[string]fraction, len(fractions))
	for _, f := range fractions {
		of[f.Name] = f
	}
	pieces := make([]Piece, len(entries))
	for i, e := range entries {
		f, ok := of[e.name]
		if !ok {
			f = fraction{Name: e.name, Shape: e.shape}
		}
		if err := l.note(e, f); err != nil {
			return nil, fmt.Errorf("tensor %q: %w", e.name, err)
		}
		pieces[i] = Piece{e.name, f.Shape, f.cut(), int(f.At), kernels.Vector{Type: e.kind}}
	}
	return pieces, nil
}

func (l *coverage) note(e entry, f fraction) error {
	c := f.cut()
	size, err := sizeOf(e.kind, f.Shape)
	if err = cmp.Or(err, c.Check()); err != nil {
		return err
	}
	i, known := l.index[e.name]
	switch {
	case known && (l.tensors[i].Data.Type != e.kind || !slices.Equal(l.tensors[i].Shape, f.Shape)):
		return fmt.Errorf("it is %s %v, and %s %v in an earlier file", e.kind, f.Shape, l.tensors[i].Data.Type, l.tensors[i].Shape)
	case known:
	case size > l.left:
		return fmt.Errorf("it has %d bytes, but only %d remain in the files", size, l.left)
	default:
		if l.index == nil {
			l.index = map[string]int{}
		}
		i, l.left = len(l.tensors), l.left-size
		l.index[e.name] = i
		l.tensors, l.spans = append(l.tensors, Tensor{e.name, f.Shape, kernels.Vector{Type: e.kind}}), append(l.spans, nil)
	}
	if !c.IsZero() {
		size, _ = sizeOf(e.kind, c.Shape()) // no more than the whole
	}
	width := int64(e.kind.Size())
	n, all := (e.end-e.begin)/width, size/width
	if f.At < 0 || f.At > all-n {
		return fmt.Errorf("%d elements after %d, of %d", n, f.At, all)
	}
	if n > 0 {
		l.spans[i] = append(l.spans[i], span{c, int(f.At), int(f.At + n), int(all)})
	}
	return nil
}

// end verifies that the added files together contain every element of every tensor exactly once. It returns the
// whole tensors, without data.
func (l *coverage) end() ([]Tensor, error) {
	for i, t := range l.tensors {
		if slices.Contains(t.Shape, 0) {
			continue
		}
		if err := complete(l.spans[i]); err != nil {
			return nil, fmt.Errorf("tensor %q: %w", t.Name, err)
		}
	}
	return l.tensors, nil
}

// complete returns an error unless spans cover each element of a tensor exactly once. The spans must be in the
// order of the checkpoint's files, in which each span of a shard begins where the previous one ended.
func complete(spans []span) error {
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Compare(a.cut.From, b.cut.From) })
	var cuts []cut.Cut
	at := 0
	for i, s := range spans {
		if s.from != at {
			return fmt.Errorf("elements from %d don't continue the %d that earlier files have", s.from, at)
		}
		at = s.to
		if i+1 < len(spans) && spans[i+1].cut.Equal(s.cut) {
			continue
		}
		if at != s.all {
			return fmt.Errorf("the files have only %d of %d elements", at, s.all)
		}
		cuts, at = append(cuts, s.cut), 0
	}
	return cut.Cover(cuts)
}
