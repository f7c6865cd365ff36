package onnx

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"

	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"google.golang.org/protobuf/proto"
)

// maxFileBytes is the size limit of a protocol buffer message, and therefore of a model file.
const maxFileBytes = math.MaxInt32

// ReadWhole reads a model file and embeds its external data. Exporters store large tensors in separate files next
// to the model.
func ReadWhole(path string) ([]byte, error) {
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(file, []byte(locationKey)) {
		return file, nil
	}
	var p onnxpb.ModelProto
	if proto.Unmarshal(file, &p) != nil {
		return file, nil // Parse will report the error
	}
	w := inliner{path: path, left: maxFileBytes - int64(len(file)), files: make(map[string]*os.File)}
	defer w.close()
	if err := w.graph(p.GetGraph()); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(w.files) == 0 {
		return file, nil
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(&p)
}

// The keys of a tensor's external_data entries.
const (
	locationKey = "location"
	offsetKey   = "offset"
	lengthKey   = "length"
)

// inliner embeds external tensor data in a model.
type inliner struct {
	path  string // the model file
	left  int64  // bytes that can still be added
	files map[string]*os.File
}

func (w *inliner) close() {
	for _, f := range w.files {
		_ = f.Close() // read-only
	}
}

func (w *inliner) graph(g *onnxpb.GraphProto) error {
	for _, t := range g.GetInitializer() {
		if err := w.tensor(t); err != nil {
			return err
		}
	}
	for _, n := range g.GetNode() {
		for _, a := range n.GetAttribute() {
			if err := errors.Join(w.tensor(a.GetT()), w.graph(a.GetG())); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *inliner) tensor(t *onnxpb.TensorProto) error {
	if t.GetDataLocation() != onnxpb.TensorProto_EXTERNAL {
		return nil
	}
	name, offset, length := "", int64(0), int64(-1)
	for _, pair := range t.GetExternalData() {
		var err error
		switch pair.GetKey() {
		case locationKey:
			name = pair.GetValue()
		case offsetKey:
			offset, err = strconv.ParseInt(pair.GetValue(), 10, 64)
		case lengthKey:
			length, err = strconv.ParseInt(pair.GetValue(), 10, 64)
		}
		if err != nil || offset < 0 || length < -1 {
			return fmt.Errorf("tensor %s: invalid external data %s %q", t.GetName(), pair.GetKey(), pair.GetValue())
		}
	}
	f, size, err := w.open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("tensor %s is stored in %s, which does not exist: copy it next to the model", t.GetName(), name)
	}
	if err != nil {
		return fmt.Errorf("tensor %s: %w", t.GetName(), err)
	}
	if length < 0 {
		length = size - offset
	}
	if offset > size || length > size-offset {
		return fmt.Errorf("tensor %s extends past the end of %s, which has %d bytes: copy the file again", t.GetName(), name, size)
	}
	w.left -= length
	if w.left < 0 {
		return fmt.Errorf("the model exceeds 2 GiB, the limit for an ONNX file, with the data in %s", name)
	}
	data := make([]byte, length)
	if _, err := f.ReadAt(data, offset); err != nil && length > 0 {
		return fmt.Errorf("tensor %s: %w", t.GetName(), err)
	}
	t.RawData, t.DataLocation, t.ExternalData = data, nil, nil
	return nil
}

// open opens an external data file, given its path relative to the model.
func (w *inliner) open(name string) (f *os.File, size int64, err error) {
	if !filepath.IsLocal(filepath.FromSlash(name)) {
		return nil, 0, fmt.Errorf("%q is not inside the model's directory", name)
	}
	if f = w.files[name]; f == nil {
		if f, err = os.Open(filepath.Join(filepath.Dir(w.path), filepath.FromSlash(name))); err != nil {
			return nil, 0, err
		}
		w.files[name] = f
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, fmt.Errorf("%s is not a regular file", name)
	}
	return f, info.Size(), nil
}
