// Package picturestest generates small synthetic image data sets for testing training programs.
package picturestest

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/examples/internal/pictures"
)

// Files writes n images of 28 × 28 pixels in ten classes. They serve as both the training set and the test set.
func Files(t testing.TB, n int) pictures.Files {
	t.Helper()
	dir := t.TempDir()
	write := func(name string, shape []uint32, data []byte) pictures.File {
		file := []byte{0, 0, 8, byte(len(shape))}
		for _, d := range shape {
			file = binary.BigEndian.AppendUint32(file, d)
		}
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, append(file, data...), 0o600); err != nil {
			t.Fatal(err)
		}
		return pictures.File{Path: path}
	}
	pixels, classes := make([]byte, n*28*28), make([]byte, n)
	for i := range pixels {
		pixels[i] = byte(i * 7)
	}
	for i := range classes {
		classes[i] = byte(i % 10)
	}
	images := write("images", []uint32{uint32(n), 28, 28}, pixels)
	labels := write("labels", []uint32{uint32(n)}, classes)
	return pictures.Files{TrainImages: images, TrainLabels: labels, TestImages: images, TestLabels: labels}
}
