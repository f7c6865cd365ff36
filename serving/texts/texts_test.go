package texts

import (
	"hash/fnv"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
)

func bucket(gram string, buckets uint64) int {
	sum := fnv.New64a()
	sum.Write([]byte(gram))
	return int(1 + sum.Sum64()%(buckets-1))
}

func TestHash(t *testing.T) {
	h := bundle.Hashing{Function: FNV1a, NGrams: []int{1, 2}, Buckets: 1 << 20, Most: 7, Words: Words}
	got := make([]int, 7)
	Hash("Free  money! FREE été", h, got)
	var want []int
	for _, gram := range []string{"free", " free", "money!", "free money!", "money! free", "été", "free été"} {
		want = append(want, bucket(gram, 1<<20))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	few := make([]int, 2)
	Hash("Free money", h, few)
	if !slices.Equal(few, want[:2]) {
		t.Errorf("%v, want %v", few, want[:2])
	}
}

func texts(all ...string) []serving.Tensor {
	in := serving.Tensor{Name: "x", Type: serving.BYTES, Shape: []int{len(all), 1}}
	for _, text := range all {
		in.Data = serving.AppendString(in.Data, text)
	}
	return []serving.Tensor{in}
}

func TestTokens(t *testing.T) {
	r := For(&bundle.Preprocessing{Tokens: []string{" ", "a", "b", "ab", "é"}}, []serving.Spec{{Name: "x", Type: serving.INT8, Shape: []int{serving.Open, 3}}})
	for text, want := range map[string][]byte{
		"a": {1, 0, 0}, "aba": {3, 1, 0}, "bab é": {3, 0, 4}, strings.Repeat("b", 1000) + "a a": {1, 0, 1},
	} {
		got, err := r.Read(texts(text, "ab"))
		if err != nil || !slices.Equal(got[0].Data, append(want, 3, 0, 0)) || !slices.Equal(got[0].Shape, []int{2, 3}) || got[0].Type != serving.INT8 {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{"ac": `text 2: the model has no token for 'c'`, "": "text 2: it is empty"} {
		if _, err := r.Read(texts("a", text)); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	cut := texts("a")
	cut[0].Data = cut[0].Data[:4]
	if _, err := r.Read(cut); err == nil {
		t.Error("a text that is cut off is read")
	}
	numbers := []serving.Tensor{{Name: "x", Type: serving.INT8, Shape: []int{1, 3}, Data: []byte{1, 2, 3}}}
	if got, err := r.Read(numbers); err != nil || !slices.Equal(got[0].Data, numbers[0].Data) {
		t.Errorf("numbers: %v, %v", got, err)
	}
}

func TestModelsWithoutTexts(t *testing.T) {
	row := []serving.Spec{{Name: "x", Type: serving.FP32, Shape: []int{serving.Open, 3}}}
	hashing := func(change func(*bundle.Hashing)) *bundle.Preprocessing {
		h := &bundle.Hashing{Function: FNV1a, NGrams: []int{1}, Buckets: 9, Most: 3, Words: Words}
		change(h)
		return &bundle.Preprocessing{Hashing: h}
	}
	if For(hashing(func(*bundle.Hashing) {}), row) == nil {
		t.Error("a model of hashed words takes no texts")
	}
	for what, r := range map[string]*Reader{
		"nothing said":     For(nil, row),
		"labels":           For(&bundle.Preprocessing{Labels: []string{"a"}}, row),
		"another function": For(hashing(func(h *bundle.Hashing) { h.Function = "md5" }), row),
		"other words":      For(hashing(func(h *bundle.Hashing) { h.Words = "all" }), row),
		"another width":    For(hashing(func(h *bundle.Hashing) { h.Most = 4 }), row),
		"one bucket":       For(hashing(func(h *bundle.Hashing) { h.Buckets = 1 }), row),
		"two inputs":       For(hashing(func(*bundle.Hashing) {}), append(row, row...)),
		"any length":       For(&bundle.Preprocessing{Tokens: []string{"a"}}, []serving.Spec{{Name: "x", Type: serving.INT8, Shape: []int{serving.Open, serving.Open}}}),
	} {
		if r != nil {
			t.Errorf("%s: it takes texts", what)
		}
	}
}
