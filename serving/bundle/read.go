package bundle

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"github.com/gorun-ml/gorun/serving/baseline"
)

// Revision is the provenance key for the source commit of the program that wrote a version.
const Revision = "revision"

// Provenance returns the record of how a version was produced.
func Provenance(dir string, number int) (p map[string]string, err error) {
	err = read(dir, number, "provenance.json", &p)
	return p, err
}

// Metrics returns a version's evaluation metrics.
func Metrics(dir string, number int) (m map[string]float64, err error) {
	err = read(dir, number, "metrics.json", &m)
	return m, err
}

// Baseline returns the input and output distributions recorded when a version was created, or nil if there are
// none.
func Baseline(dir string, number int) (b []baseline.Distribution, err error) {
	err = read(dir, number, "baseline.json", &b)
	return b, err
}

// Prepared returns a version's preprocessing description, or nil if it has none.
func Prepared(dir string, number int) (p *Preprocessing, err error) {
	err = read(dir, number, "preprocessing.json", &p)
	return p, err
}

// read decodes the named JSON file of a bundle version into the value that the last argument points to. A missing
// file is not an error, because bundles from other programs lack some files.
func read(dir string, number int, name string, to any) error {
	name = strconv.Itoa(number) + "/" + name
	text, err := readFile(dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	if err := json.Unmarshal(text, to); err != nil {
		return fmt.Errorf("%s/%s: %w", dir, name, err)
	}
	return nil
}
