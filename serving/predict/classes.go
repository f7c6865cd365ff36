package predict

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// Classes reads the class of each row of a file: of its only column, or of the named one.
func Classes(path string, columns []string) ([]int, error) {
	batches, err := Rows(path, columns, []serving.Spec{{Name: "label", Type: serving.FP32, Shape: []int{serving.Open}}})
	if e := (*widthError)(nil); errors.As(err, &e) {
		return nil, fmt.Errorf("%s has %d columns: name that of the classes with --label-column", path, e.columns)
	}
	if err != nil {
		return nil, err
	}
	var classes []int
	for _, b := range batches {
		for at := 0; at < len(b[0].Data); at += 4 {
			v := math.Float32frombits(binary.LittleEndian.Uint32(b[0].Data[at:]))
			if v < 0 || v != float32(int(v)) {
				return nil, fmt.Errorf("%s, row %d: %v is no class: want 0, 1, 2 …", path, len(classes)+1, v)
			}
			classes = append(classes, int(v))
		}
	}
	return classes, nil
}

// Labels reads the class of each row from a column of a table, as it is spelt among labels. It is empty
// where it is none of them. Rows without a label are an error, since they would count as wrong answers. The
// column of a libsvm file is its label.
func Labels(path, column string, labels []string) (found []string, err error) {
	about := &bundle.Preprocessing{Columns: []string{column}, Table: &bundle.Table{Target: column, Categories: map[string][]string{column: labels}}}
	input := []serving.Spec{{Name: column, Type: serving.FP32, Shape: []int{serving.Open, 1}}}
	missing := 0
	unseen, err := CellsAndUnseen(path, nil, about, input, func(_ *tabular.Reader, rows *tabular.Rows) error {
		for cell := range slices.Chunk(rows.Input(0, rows.Len(), nil)[0].Data, 4) {
			label := ""
			if class := real(serving.FP32, cell); !math.IsNaN(class) {
				label = labels[int(class)]
			} else {
				missing++
			}
			found = append(found, label)
		}
		return nil
	})
	for _, u := range unseen {
		missing -= u.Count
		classes := text.NewClasses(labels)
		for _, label := range u.Values {
			if same := classes.Same(label); err == nil && len(same) > 0 {
				return nil, fmt.Errorf("%s, column %.80q: the label %.40q may or may not be the class %.40q: write the labels as the model's classes are written", path, column, label, labels[same[0]])
			}
		}
	}
	if err == nil && missing > 0 {
		return nil, fmt.Errorf("%s has no label in %d of %d rows of column %.80q: add labels, or leave those rows out", path, missing, len(found), column)
	}
	return found, err
}
