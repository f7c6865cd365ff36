package predict

import (
	"fmt"
	"math"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// Classes reads each row's class index from the named column of a file, or from its only column.
func Classes(path string, columns []string) (classes []int, err error) {
	numbers, err := Numbers(path, strings.Join(columns, ","))
	for row, x := range numbers {
		if x < 0 || x != math.Trunc(x) {
			return nil, fmt.Errorf("%s, row %d: %v is not a class index: want 0, 1, 2 …", path, row+1, float32(x))
		}
		classes = append(classes, int(x))
	}
	return classes, err
}

// Labels reads each row's class from a column of a table and returns it as spelled in labels, or "" if it matches
// none of them. A row without a label is an error, since it would count as a wrong prediction. For a libsvm file,
// the row's label is used as the column.
func Labels(path, column string, labels []string) (found []string, err error) {
	about := &bundle.Preprocessing{Columns: []string{column}, Table: &bundle.Table{Target: column, Categories: map[string][]string{column: labels}}}
	input := []serving.Spec{{Name: column, Type: serving.FP32, Shape: []int{serving.Open, 1}}}
	missing := 0
	unseen, err := CellsAndUnseen(path, nil, about, input, func(_ *tabular.Reader, rows *tabular.Rows) error {
		for _, class := range numeric.All(serving.FP32, rows.Input(0, rows.Len(), nil)[0].Data) {
			label := ""
			if !math.IsNaN(class) {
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
				return nil, fmt.Errorf("%s, column %.80q: the label %.40q may or may not be the class %.40q: "+
					"spell the labels like the model's classes", path, column, label, labels[same[0]])
			}
		}
	}
	if err == nil && missing > 0 {
		return nil, fmt.Errorf("%s has no label in %d of %d rows of column %.80q: add labels or remove those rows", path, missing, len(found), column)
	}
	return found, err
}
