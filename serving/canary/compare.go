package canary

import (
	"bytes"
	"fmt"
	"math"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/repository"
)

// Fits returns an error if the candidate's inputs or outputs are incompatible with clients of the served version.
// Package follow calls it before a rollout, and package promotion before a promotion.
func Fits(served, candidate *repository.Version) error {
	if was, is := takes(served), takes(candidate); was != is {
		return fmt.Errorf("it has different inputs: %s", contrast(is, was))
	}
	if was, is := gives(served), gives(candidate); was != is {
		return fmt.Errorf("it has different outputs: %s", contrast(is, was))
	}
	return nil
}

func takes(v *repository.Version) string {
	var list []string
	for _, s := range v.Inputs() {
		text := fmt.Sprintf("%s %s %v", s.Name, s.Type, s.Shape)
		if len(s.Columns) > 0 {
			text += fmt.Sprintf(" of %q", s.Columns)
		}
		list = append(list, text)
	}
	if v.Texts != nil {
		list = append(list, "or text")
	}
	return strings.Join(list, ", ")
}

// gives describes a version's outputs by name and type, for comparison with another version's. It omits the shapes,
// because a classifier may have gained a class.
func gives(v *repository.Version) string {
	var list []string
	for _, s := range v.Queue.Outputs() {
		list = append(list, fmt.Sprintf("%s %s", s.Name, s.Type))
	}
	return strings.Join(list, ", ")
}

// contrast returns a message that quotes the candidate's and the served version's descriptions around their first
// difference. It shortens them because a table can have thousands of columns.
func contrast(is, was string) string {
	same := 0
	for same < min(len(is), len(was)) && is[same] == was[same] {
		same++
	}
	from, cut := 0, ""
	if same > 80 {
		from, cut = strings.LastIndexByte(is[:same], ' ')+1, "… "
	}
	return fmt.Sprintf("%s%.120s, where the served version has %s%.120s", cut, is[from:], cut, was[from:])
}

// classifier returns the decoder of a version's outputs, or nil unless it names its classes. Scores without names may
// be any vector, such as an embedding.
func classifier(v *repository.Version) *answer.Decoder {
	labels := v.About().Labels
	if d := answer.For(labels, v.Queue.Outputs()); d != nil && (d.Label >= 0 || len(labels) > 0) {
		return d
	}
	return nil
}

// disagreement returns the fraction of rows on which two responses differ. If both versions have a decoder, they must
// predict the same class. Otherwise the first outputs are compared: strings and integers must be equal, and
// floating-point rows must be within the given distance (see near).
func disagreement(served, candidate []serving.Tensor, was, is *answer.Decoder, distance float64) float64 {
	if len(served) == 0 || len(candidate) == 0 {
		return 0
	}
	a, b := served[0], candidate[0]
	if len(a.Shape) == 0 && len(b.Shape) == 0 {
		a.Shape, b.Shape = []int{1}, []int{1}
	}
	rows := a.Rows()
	if rows != b.Rows() || a.Type != b.Type {
		return 1
	}
	differ := 0
	var before, after []answer.Class
	if was != nil && is != nil {
		before, _, _ = was.Decode(served) // outputs that cannot be decoded are compared as they are
		after, _, _ = is.Decode(candidate)
	}
	for i := range rows {
		var rowA, rowB []byte
		rowA, a = nextRow(a)
		rowB, b = nextRow(b)
		same := bytes.Equal(rowA, rowB)
		if len(before) == rows && len(after) == rows {
			same = before[i].Name == after[i].Name
		} else if numeric.IsFloat(a.Type) {
			same = near(numeric.All(a.Type, rowA), numeric.All(b.Type, rowB), distance)
		}
		if !same {
			differ++
		}
	}
	return float64(differ) / float64(max(rows, 1))
}

// nextRow splits t into the data of its first row and the remaining rows. Iterating this way scans a tensor of
// strings only once.
func nextRow(t serving.Tensor) (row []byte, rest serving.Tensor) {
	row = t.Part(0, 1).Data
	return row, serving.Tensor{Type: t.Type, Shape: append([]int{t.Rows() - 1}, t.Shape[1:]...), Data: t.Data[len(row):]}
}

// near reports whether the Euclidean distance between rows x and y is at most distance times the larger of their
// norms.
func near(x, y []float64, distance float64) bool {
	if len(x) != len(y) {
		return false
	}
	var xx, yy, apart float64
	for i := range x {
		xx, yy, apart = xx+x[i]*x[i], yy+y[i]*y[i], apart+(x[i]-y[i])*(x[i]-y[i])
	}
	return apart <= distance*distance*max(xx, yy)
}

// finite reports whether all values in out are finite, and so can be encoded as JSON.
func finite(out []serving.Tensor) bool {
	for _, t := range out {
		for i := 0; numeric.IsFloat(t.Type) && i*t.Type.Bytes() < len(t.Data); i++ {
			if x := numeric.At(t.Type, t.Data, i); math.IsNaN(x) || math.IsInf(x, 0) {
				return false
			}
		}
	}
	return true
}
