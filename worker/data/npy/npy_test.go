package npy

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/data"
)

// What numpy wrote: [[0 1 2] [3 100 5]] in every type.
func TestReadsWhatNumpyWrote(t *testing.T) {
	for name, kind := range map[string]data.Kind{
		"u1": data.Uint8, "i1": data.Int8, "u2": data.Uint16, "i2": data.Int16, "u4": data.Uint32, "i4": data.Int32,
		"u8": data.Uint64, "i8": data.Int64, "f2": data.Float16, "f4": data.Float32, "f4big": data.Float32, "f8": data.Float64,
		"version2": data.Float32, "bool": data.Uint8, "fortran": data.Float32,
	} {
		a, err := Open(filepath.Join("testdata", name+".npy"))
		if err != nil {
			t.Error(err)
			continue
		}
		want := []float32{3, 100, 5}
		if name == "bool" {
			want = []float32{1, 1, 1}
		}
		got := make([]float32, 3)
		if err := a.Read(1, got); err != nil || !slices.Equal(got, want) || a.Kind != kind || !slices.Equal(a.Shape, []int{2, 3}) {
			t.Errorf("%s: row 1 of %v %v is %v: %v", name, a.Shape, a.Kind, got, err)
		}
	}
	line, err := Open("testdata/line.npy")
	if err != nil || line.Len() != 5 || line.Width() != 1 {
		t.Errorf("an array of one dimension: %v", err)
	}
}

// TestFortranOrder turns an array of three dimensions and more samples than are turned at once.
func TestFortranOrder(t *testing.T) {
	shape := []int{150, 3, 2}
	var file []byte
	for k := range shape[2] {
		for j := range shape[1] {
			for i := range shape[0] {
				file = binary.LittleEndian.AppendUint16(file, uint16(100*i+10*j+k))
			}
		}
	}
	header := "{'descr': '<u2', 'fortran_order': True, 'shape': (150, 3, 2)}\n"
	a, err := Parse(slices.Concat([]byte(magic+"\x01\x00"), []byte{byte(len(header)), 0}, []byte(header), file))
	if err != nil {
		t.Fatal(err)
	}
	row := make([]float32, 6)
	for i := range shape[0] {
		n := float32(100 * i)
		if err := a.Read(i, row); err != nil || !slices.Equal(row, []float32{n, n + 1, n + 10, n + 11, n + 20, n + 21}) {
			t.Fatalf("row %d is %v (%v)", i, row, err)
		}
	}
}

func TestRefuses(t *testing.T) {
	whole, err := os.ReadFile("testdata/f4.npy")
	if err != nil {
		t.Fatal(err)
	}
	header := func(dict string) []byte {
		return append([]byte(magic+"\x01\x00"+string([]byte{byte(len(dict)), 0})), dict...)
	}
	for _, c := range []struct {
		name, want string
		file       []byte
	}{
		{"fields.npy", "the header has no simple 'descr'", nil},
		{"scalar.npy", "the shape [] has no samples", nil},
		{"complex.npy", `unsupported element type "<c8": save integers or floats`, nil},
		{"empty", "is empty", []byte{}},
		{"archive", "is an .npz archive: unzip it", []byte("PK\x03\x04")},
		{"text", "is not a .npy file: it starts with 48656c6c6f2c", []byte("Hello, world")},
		{"short", "is truncated: 8 bytes, too short for a header", whole[:8]},
		{"header", "is truncated: 100 bytes, the header alone has 128", whole[:100]},
		{"cut", "is truncated: 23 bytes after the header, want 24 for [2 3] float32", whole[:len(whole)-1]},
		{"long", "has 25 bytes after the header, want 24", append(slices.Clone(whole), 0)},
		{"version", "has unsupported format version 9.0", slices.Concat([]byte(magic+"\x09\x00"), whole[8:])},
		{"order", "the header has no 'fortran_order'", header("{'descr': '<f4', 'shape': (1,)}")},
		{"shape", "the header has no 'shape'", header("{'descr': '<f4', 'fortran_order': False, 'shape': (-1,)}")},
		{"huge", "more elements than memory", header("{'descr': '<f4', 'fortran_order': False, 'shape': (4294967296, 4294967296)}")},
		{"dimension", "dimension 99999999999999999999", header("{'descr': '<f4', 'fortran_order': False, 'shape': (99999999999999999999,)}")},
	} {
		path := filepath.Join("testdata", c.name)
		if c.file != nil {
			path = filepath.Join(t.TempDir(), c.name)
			if err := os.WriteFile(path, c.file, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, err := Open(path)
		if err == nil || !strings.HasPrefix(err.Error(), "data file "+path+": ") || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, name := range []string{"f4", "i8", "version2", "fields", "scalar", "fortran"} {
		file, err := os.ReadFile(filepath.Join("testdata", name+".npy"))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(file)
		f.Add(bytes.ReplaceAll(file, []byte("(2, 3)"), []byte("(9, 9)")))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		a, err := Parse(file)
		if err != nil {
			return
		}
		to := make([]float32, a.Width())
		for i := range a.Len() {
			if err := a.Read(i, to); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A row of 784 float32 from a mapped file.
func BenchmarkRow(b *testing.B) {
	header := "{'descr': '<f4', 'fortran_order': False, 'shape': (10000, 784)}\n"
	file := append([]byte(magic+"\x01\x00"), byte(len(header)), 0)
	file = append(append(file, header...), make([]byte, 10000*784*4)...)
	path := filepath.Join(b.TempDir(), "x.npy")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		b.Fatal(err)
	}
	a, err := Open(path)
	if err != nil {
		b.Fatal(err)
	}
	s, err := data.New(a)
	if err != nil {
		b.Fatal(err)
	}
	to := make([]float32, 784)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if err := s.RowIn(0, i*7919%10000, to); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "rows/s")
}
