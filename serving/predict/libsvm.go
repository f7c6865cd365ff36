package predict

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
)

// libsvmCells reads text with one sparse row per line: label index:value index:value …
type libsvmCells struct{ plan *Plan }

func (s libsvmCells) add(part int, to *rowinput.Rows) error {
	return s.plan.eachLine(part, func(line []byte) error { return to.Libsvm(string(line)) })
}

// keep returns the columns to copy to the output for one part (see PartRows) of a libsvm file. Each must be
// "label", "qid" or "comment", which is the text after a row's #.
func (s libsvmCells) keep(part int, columns []string) ([][]string, error) {
	for _, name := range columns {
		if name != "label" && name != "qid" && name != "comment" {
			return nil, fmt.Errorf("%s has no column %q%s: a libsvm file has label, qid and comment", s.plan.Input, name, s.plan.toKeep())
		}
	}
	kept := make([][]string, len(columns))
	return kept, s.plan.eachLine(part, func(line []byte) error {
		label, group, _, comment := tablefile.SplitLibsvm(string(line))
		has := map[string]string{"label": label, "qid": group, "comment": comment}
		for i, name := range columns {
			kept[i] = append(kept[i], untyped(has[name]))
		}
		return nil
	})
}
