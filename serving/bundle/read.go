package bundle

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"github.com/gorun-ml/gorun/serving/baseline"
)

// Revision is under what provenance has the commit of the program's source.
const Revision = "revision"

// Provenance is where a version comes from.
func Provenance(dir string, number int) (p map[string]string, err error) {
	err = read(dir, number, "provenance.json", &p)
	return p, err
}

// Metrics is what was measured of a version.
func Metrics(dir string, number int) (m map[string]float64, err error) {
	err = read(dir, number, "metrics.json", &m)
	return m, err
}

// Baseline is what a version was asked, and answered, when it was made; nil where nobody has measured.
func Baseline(dir string, number int) (b []baseline.Distribution, err error) {
	err = read(dir, number, "baseline.json", &b)
	return b, err
}

// Prepared is how a version's input is made of raw data, and what its answers stand for; nil where
// nobody has said.
func Prepared(dir string, number int) (p *Preprocessing, err error) {
	err = read(dir, number, "preprocessing.json", &p)
	return p, err
}

// read reads a document of a version, if it is there: bundles that other programs have made lack some.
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
