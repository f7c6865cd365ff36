// Package bundle stores a trained model as a versioned directory that other tools can read without conversion. A
// bundle is a model in Triton's repository layout, and each of its versions is also an MLflow model.
//
//	digits/config.pbtxt            for Triton and KServe
//	digits/1/model.onnx            for any ONNX runtime
//	digits/1/MLmodel …             for MLflow, with its supporting files
//	digits/1/model.safetensors     weights, for further training
//	digits/1/config.json           labels, in Hugging Face's format
//	digits/1/preprocessing.json    how raw data is converted to model input
//	digits/1/metrics.json          evaluation metrics
//	digits/1/baseline.json         input and output distributions at export time
//	digits/1/provenance.json       how the version was produced
//	digits/README.md
//	digits/sbom.cdx.json           software bill of materials
//	digits/SHA256SUMS              checksums of the files above, in sha256sum format
//	digits/model.sig               optional signature over all other files
//
// Use [Write] to add a version, [Verify] to check a bundle, and [Load] to read a model. Write, Drop and
// WriteSignature also accept an object store URL, and Fetch downloads such a bundle to a local directory.
//
// Bundles are reproducible: they contain no timestamps, so the same model produces the same bytes.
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

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// A Version holds the contents of one version of a bundle.
type Version struct {
	Model      *onnx.Model
	File       []byte // the ONNX file, if another program wrote it; stored unchanged
	Weights    []checkpoint.Tensor
	Metrics    map[string]float64
	Provenance map[string]string
	Baseline   []baseline.Distribution // nil if there were no samples
	// Preprocessing is nil if the model's inputs and outputs need no conversion.
	Preprocessing *Preprocessing
}

// nameForm matches the model names that are valid in Triton, MLflow and URLs. numberForm matches version numbers.
var (
	nameForm   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
	numberForm = regexp.MustCompile(`^[0-9]+$`)
)

// ValidName reports whether name is valid for a model, and therefore for its directory.
func ValidName(name string) bool { return nameForm.MatchString(name) && !numberForm.MatchString(name) }

// CheckName returns an error if the name of a bundle's directory is not a valid model name.
func CheckName(dir string) error {
	dir, err := resolve(dir)
	if err != nil {
		return err
	}
	if !ValidName(Name(dir)) {
		return fmt.Errorf("bundle %s: the directory name is used as the model name, so it must consist of letters, digits, "+
			"dots, _ and -, start with a letter or digit, and not be a number", dir)
	}
	return nil
}

// Versions returns the version numbers of the bundle dir in ascending order.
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

// ModelFile returns the path of a version's model, relative to the bundle.
func ModelFile(number int) string { return path.Join(strconv.Itoa(number), "model.onnx") }

// Load reads the ONNX model of one version of the bundle dir. The bundle must have passed Verify.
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

// ReadExact returns a version's model file, provided that its digest still equals sum, as returned by Contents.
// This ensures that the bytes served are the bytes verified, even if the directory was modified in between.
func ReadExact(dir string, number int, sum string) ([]byte, error) {
	file, err := readModel(dir, number)
	if is := sha256.Sum256(file); err == nil && hex.EncodeToString(is[:]) != sum {
		return nil, fmt.Errorf("bundle %s: %s changed after verification: %w", dir, ModelFile(number), ErrDamaged)
	}
	return file, err
}

func readModel(dir string, number int) ([]byte, error) {
	path := filepath.Join(dir, filepath.FromSlash(ModelFile(number)))
	if info, err := os.Stat(path); err == nil {
		if err := ram.Check(info.Size()); err != nil {
			return nil, fmt.Errorf("bundle %s: %s %w: allow more memory", dir, ModelFile(number), err)
		}
	}
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	return file, nil
}

// Name returns the name of the model in the bundle dir, which is the directory's base name.
func Name(dir string) string {
	if whole, err := filepath.Abs(dir); err == nil {
		dir = whole
	}
	return filepath.Base(dir)
}
