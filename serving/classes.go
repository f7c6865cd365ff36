package serving

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// Classes returns the highest-scoring classes of each row of t. The argument most limits their number per row. They
// are formatted as in Triton's classification extension: value:index:label, or value:index if the index has no
// label.
func Classes(t Tensor, most int, labels []string) (Tensor, error) {
	return ClassesBy(t, t, most, labels)
}

// ClassesBy is like [Classes] for a tensor t that is a rounded copy of the tensor exact. It sorts by the unrounded
// scores, so the first class is the model's prediction even if rounding produced a tie.
func ClassesBy(t, exact Tensor, most int, labels []string) (Tensor, error) {
	out := Tensor{Name: t.Name, Type: BYTES}
	if t.Rows() == 0 || t.Type.Bytes() == 0 || t.Type == BOOL {
		return out, fmt.Errorf("output %s is %s %v and has no classes", t.Name, t.Type, t.Shape)
	}
	size := t.Type.Bytes()
	row := len(t.Data) / size / t.Rows()
	most = min(most, row)
	out.Shape = []int{t.Rows(), most}
	if row == 1 && len(labels) > 1 { // a label, or a binary classifier's only score, is not the first class's score
		labels = nil
	}
	digits := 0
	if numeric.IsFloat(t.Type) {
		digits = 6
	}
	order := make([]int, row)
	for at := 0; at < len(t.Data); at += row * size {
		values := numeric.All(t.Type, exact.Data[at:at+row*size])
		for i := range order {
			order[i] = i
		}
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(values[b], values[a]) })
		for _, i := range order[:most] {
			text := strconv.FormatFloat(numeric.At(t.Type, t.Data[at:], i), 'f', digits, 64)
			text += ":" + strconv.Itoa(i)
			if i < len(labels) {
				text += ":" + labels[i]
			}
			out.Data = AppendString(out.Data, text)
		}
	}
	return out, nil
}
