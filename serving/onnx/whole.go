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

// mostBytes is what a message of protocol buffers, and so a model's file, may have.
const mostBytes = math.MaxInt32

// ReadWhole is a model's file with all its tensors in it: exporters leave large ones in files beside
// it.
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
		return file, nil // Parse says what is wrong with it
	}
	w := whole{path: path, left: mostBytes - int64(len(file)), files: make(map[string]*os.File)}
	defer w.close()
	if err := w.graph(p.GetGraph()); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(w.files) == 0 {
		return file, nil
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(&p)
}

// What a tensor says of the file that it lies in.
const (
	locationKey = "location"
	offsetKey   = "offset"
	lengthKey   = "length"
)

// whole brings tensors home.
type whole struct {
	path  string // of the model
	left  int64  // bytes that it may still grow by
	files map[string]*os.File
}

func (w *whole) close() {
	for _, f := range w.files {
		_ = f.Close() // only read from
	}
}

func (w *whole) graph(g *onnxpb.GraphProto) error {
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

func (w *whole) tensor(t *onnxpb.TensorProto) error {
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
			return fmt.Errorf("tensor %s: its %s in another file is %q", t.GetName(), pair.GetKey(), pair.GetValue())
		}
	}
	f, size, err := w.open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("tensor %s lies in %s, which is not there: copy it beside the model", t.GetName(), name)
	}
	if err != nil {
		return fmt.Errorf("tensor %s: %w", t.GetName(), err)
	}
	if length < 0 {
		length = size - offset
	}
	if offset > size || length > size-offset {
		return fmt.Errorf("tensor %s lies beyond the end of %s, which has %d bytes: copy it anew", t.GetName(), name, size)
	}
	w.left -= length
	if w.left < 0 {
		return fmt.Errorf("the model has more than 2 GiB with what lies in %s, and no ONNX file can hold more", name)
	}
	data := make([]byte, length)
	if _, err := f.ReadAt(data, offset); err != nil && length > 0 {
		return fmt.Errorf("tensor %s: %w", t.GetName(), err)
	}
	t.RawData, t.DataLocation, t.ExternalData = data, nil, nil
	return nil
}

// open finds a file by the name that the model has for it.
func (w *whole) open(name string) (f *os.File, size int64, err error) {
	if !filepath.IsLocal(filepath.FromSlash(name)) {
		return nil, 0, fmt.Errorf("%q is no file beside the model", name)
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
		return nil, 0, fmt.Errorf("%s is no plain file", name)
	}
	return f, info.Size(), nil
}
