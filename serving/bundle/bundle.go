// Package bundle is a trained model as a folder that other tools read as it is: a Triton model
// repository in which each version is an MLflow model too.
//
//	digits/config.pbtxt            Triton, KServe
//	digits/1/model.onnx            any ONNX Runtime
//	digits/1/MLmodel …             MLflow, with what it needs beside it
//	digits/1/model.safetensors     weights for training further
//	digits/1/config.json           labels, as Hugging Face's tools read them
//	digits/1/preprocessing.json    how raw data becomes input
//	digits/1/metrics.json          what was measured
//	digits/1/baseline.json         what it was asked then, and answered
//	digits/1/provenance.json       where it comes from
//	digits/README.md
//	digits/sbom.cdx.json           what it is made of
//	digits/SHA256SUMS              of all those, as sha256sum writes it
//	digits/model.sig               who vouches for all the others, if somebody does
//
// Write, Drop and WriteSignature take the address of an object store too, and Fetch makes a folder of one.
// The same model gives the same bytes: nothing in a bundle says when it was made.
package bundle

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Version is what goes into a version of a bundle.
type Version struct {
	Model      *onnx.Model
	File       []byte // of the model, where another program has written it: it stays as it is
	Weights    []checkpoint.Tensor
	Metrics    map[string]float64
	Provenance map[string]string
	Baseline   []baseline.Distribution // nil where there were no samples
	// Preprocessing is nil where the model takes and gives what it is about.
	Preprocessing *Preprocessing
}

// nameForm is what Triton, MLflow and URLs all take; numberForm is how versions are called.
var (
	nameForm   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
	numberForm = regexp.MustCompile(`^[0-9]+$`)
)

// ValidName says whether a model, and so its folder, can be called so.
func ValidName(name string) bool { return nameForm.MatchString(name) && !numberForm.MatchString(name) }

// CheckName says what is wrong with the name of a bundle's folder, if anything is.
func CheckName(dir string) error {
	dir, err := resolve(dir)
	if err != nil {
		return err
	}
	if !ValidName(Name(dir)) {
		return fmt.Errorf("bundle %s: the folder's name is the model's and must be letters, digits, dots, _ and -, the first a letter or digit, and no number", dir)
	}
	return nil
}

// Versions are the numbers of the versions in dir, in order.
func Versions(dir string) (numbers []int, err error) {
	if store.IsAddress(dir) {
		err = withStored(context.Background(), dir, func(s *stored) error {
			numbers = s.versions()
			return nil
		})
		return numbers, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	for _, e := range entries {
		if n, err := strconv.Atoi(e.Name()); err == nil && n > 0 && e.IsDir() && strconv.Itoa(n) == e.Name() {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// ModelFile is the name of a version's model in its bundle.
func ModelFile(number int) string { return path.Join(strconv.Itoa(number), "model.onnx") }

// Load reads a version's model, of a bundle that Verify has passed.
func Load(dir string, number int) (*onnx.Model, error) {
	file, err := readModel(dir, number)
	if err != nil {
		return nil, err
	}
	m, err := onnx.Parse(file)
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %s: %w", dir, ModelFile(number), err)
	}
	return m, nil
}

// ReadExact is the file of a version's model if its digest is sum still, as Contents found it:
// what is served is then what was verified, whoever writes to the folder meanwhile.
func ReadExact(dir string, number int, sum string) ([]byte, error) {
	file, err := readModel(dir, number)
	if is := sha256.Sum256(file); err == nil && hex.EncodeToString(is[:]) != sum {
		return nil, fmt.Errorf("bundle %s: %s was changed meanwhile: %w", dir, ModelFile(number), ErrDamaged)
	}
	return file, err
}

func readModel(dir string, number int) ([]byte, error) {
	file, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(ModelFile(number))))
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	return file, nil
}

// Name is the model's name: that of the folder.
func Name(dir string) string {
	if whole, err := filepath.Abs(dir); err == nil {
		dir = whole
	}
	return filepath.Base(dir)
}
