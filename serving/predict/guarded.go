package predict

import (
	"bufio"
	"bytes"
	"errors"
	"os"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/rows"
)

// Guarded counts the fields of a finished CSV output that were prefixed with an apostrophe so that a spreadsheet
// does not evaluate them as formulas. It reads the output file, because other ranks or an earlier run may have
// written it.
func (w *Worker) Guarded() (int, error) {
	o, ok := w.encode.(csvOutput)
	if !ok || o.verbatim {
		return 0, nil
	}
	if !slices.ContainsFunc(o.specs, func(s serving.Spec) bool { return s.Type == serving.BYTES }) {
		return rows.CountGuarded(bufio.NewReader(bytes.NewReader(o.head(0))))
	}
	f, err := os.Open(w.plan.Output)
	if err != nil {
		return 0, err
	}
	n, err := rows.CountGuarded(bufio.NewReader(f))
	return n, errors.Join(err, f.Close())
}
