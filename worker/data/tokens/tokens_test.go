package tokens

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/data"
)

func write(t testing.TB, file []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Each token but the first is predicted once, and the window before it is the text's.
func TestWindows(t *testing.T) {
	const text = "the eye is the organ of sight: αβγ"
	a, v, err := Text(write(t, []byte(text)))
	if err != nil {
		t.Fatal(err)
	}
	whole, err := v.Encode(text)
	if err != nil || v.Decode(whole...) != text {
		t.Fatalf("%q: %v", v.Decode(whole...), err)
	}
	for _, c := range []struct{ length, step int }{{1, 0}, {5, 0}, {5, 2}, {7, 9}, {33, 0}} {
		w := Windows{Tokens: a, Length: c.length, Step: c.step, Vocabulary: v.Size()}
		seen, next, err := w.Columns()
		if err != nil {
			t.Fatal(err)
		}
		set, err := data.New(seen, next)
		if err != nil {
			t.Fatal(err)
		}
		step := max(c.step, c.length)
		if c.step > 0 {
			step = c.step
		}
		x, y := make([]float32, c.length), make([]float32, c.length)
		for i := range set.Len() {
			if err := set.Row(i, x, y); err != nil {
				t.Fatal(err)
			}
			for k := range x {
				if at := i*step + k; int(x[k]) != whole[at] || int(y[k]) != whole[at+1] {
					t.Fatalf("%+v: token %d of window %d is %v, then %v; want %d, %d", c, k, i, x[k], y[k], whole[at], whole[at+1])
				}
			}
		}
		if left := len(whole) - 1 - ((set.Len()-1)*step + c.length); left < 0 || left >= step {
			t.Errorf("%+v: %d windows leave %d of %d tokens", c, set.Len(), left, len(whole))
		}
	}
}

func TestFlatFiles(t *testing.T) {
	for kind, file := range map[data.Kind][]byte{
		data.Uint8: {1, 2, 3}, data.Uint16: {1, 0, 2, 0, 3, 0}, data.Uint32: {1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0},
	} {
		a, err := Open(write(t, file), kind)
		if err != nil {
			t.Fatal(err)
		}
		_, next, err := Windows{Tokens: a, Length: 2, Vocabulary: 4}.Columns()
		if err != nil {
			t.Fatal(err)
		}
		to := make([]float32, 2)
		if err := next.Read(0, to); err != nil || !slices.Equal(to, []float32{2, 3}) || next.Len() != 1 {
			t.Errorf("%v: %v of %d: %v", kind, to, next.Len(), err)
		}
	}
}

func TestManyCharacters(t *testing.T) {
	var text strings.Builder
	for r := rune(0x4e00); r < 0x4e00+300; r++ {
		text.WriteRune(r)
	}
	a, v, err := Characters([]byte(text.String()))
	if err != nil || a.Kind != data.Uint16 || a.Len() != 300 || v.Size() != 300 {
		t.Fatalf("%v of %v, %d different: %v", a.Len(), a.Kind, v.Size(), err)
	}
	to := make([]float32, 2)
	if err := a.Numbers(298, to); err != nil || !slices.Equal(to, []float32{298, 299}) {
		t.Errorf("the last two are %v: %v", to, err)
	}
}

func TestRefuses(t *testing.T) {
	open := func(file []byte, kind data.Kind) error {
		_, err := Open(write(t, file), kind)
		return err
	}
	text := func(file string) error {
		_, _, err := Text(write(t, []byte(file)))
		return err
	}
	five := &data.Array{Name: "x", Kind: data.Uint8, Shape: []int{5}, Bytes: []byte{1, 2, 3, 4, 5}}
	windows := func(w Windows) error {
		seen, _, err := w.Columns()
		if err == nil {
			err = seen.Read(0, make([]float32, w.Length))
		}
		return err
	}
	for want, err := range map[string]error{
		"has 3 bytes, which is not a whole number of uint16 tokens": open([]byte{1, 2, 3}, data.Uint16),
		"has 0 bytes":                         open(nil, data.Uint8),
		"tokens of float32: want uint8":       open([]byte{1, 2, 3, 4}, data.Float32),
		"contains no text":                    text(""),
		"byte 2 is not valid UTF-8":           text("ab\xff"),
		"x: has 5 tokens: a window needs 5":   windows(Windows{Tokens: five, Length: 5, Vocabulary: 9}),
		"windows of 0 tokens":                 windows(Windows{Tokens: five, Vocabulary: 9}),
		"a vocabulary of 0 tokens":            windows(Windows{Tokens: five, Length: 4}),
		"x: token 2 is 3, want one below 3":   windows(Windows{Tokens: five, Length: 4, Vocabulary: 3}),
		"has shape [5 1]: want a sequence of": windows(Windows{Tokens: &data.Array{Name: "x", Kind: data.Uint8, Shape: []int{5, 1}, Bytes: five.Bytes}, Length: 4, Vocabulary: 9}),
	} {
		if _, final := err.(interface{ BadInput() bool }); strings.Contains(want, "want one below") && !final {
			t.Errorf("%v would restart the rank", err)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if _, _, err := Text(filepath.Join(t.TempDir(), "none")); err == nil || !strings.HasSuffix(err.Error(), "none: no such file or directory") {
		t.Error(err)
	}
	if _, err := NewVocabulary("abc").Encode("abd"); err == nil || err.Error() != `byte 2: the vocabulary of 3 characters does not have 'd'` {
		t.Error(err)
	}
}

func FuzzCharacters(f *testing.F) {
	f.Add([]byte("the organ of sight"), uint8(3))
	f.Add([]byte("αβγ\xff"), uint8(1))
	f.Fuzz(func(t *testing.T, text []byte, length uint8) {
		a, v, err := Characters(text)
		if err != nil {
			return
		}
		whole, err := v.Encode(string(text))
		if err != nil || v.Decode(whole...) != string(text) || len(whole) != a.Len() {
			t.Fatalf("%q became %q: %v", text, v.Decode(whole...), err)
		}
		seen, _, err := Windows{Tokens: a, Length: int(length), Vocabulary: v.Size()}.Columns()
		if err != nil {
			return
		}
		to := make([]float32, length)
		for i := range seen.Len() {
			if err := seen.Read(i, to); err != nil {
				t.Fatal(err)
			}
		}
	})
}
