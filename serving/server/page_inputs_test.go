package server

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/browser"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/texts"
	"github.com/gorun-ml/gorun/serving/v2"
)

// reciter is a model with the given inputs, which answers one row with a text that lists its shapes and values.
type reciter []serving.Spec

func (r reciter) Inputs() []serving.Spec { return r }

func (reciter) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "seen", Type: serving.BYTES, Shape: []int{serving.Open}}}
}

func (reciter) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	var seen string
	for _, t := range in {
		values, err := v2.AppendNumbers(nil, t)
		if err != nil {
			values = []byte("not finite")
		}
		seen += fmt.Sprintf("%v=%s;", t.Shape, values)
	}
	return []serving.Tensor{{Name: "seen", Type: serving.BYTES, Shape: []int{1}, Data: serving.AppendString(nil, seen)}}, nil
}

// prepared returns version 1 of a model with the given preprocessing.
func prepared(name string, m serving.Model, p bundle.Preprocessing) *repository.Version {
	about, _ := json.Marshal(p)
	v := &repository.Version{
		Model: name, Number: 1, Queue: queue.New([]serving.Model{m}, 8, 64, nil),
		Data: &repository.Data{Labels: p.Labels, Columns: p.Columns, Preprocessing: about},
	}
	if reader := texts.For(&p, m.Inputs()); reader != nil {
		v.Texts = reader
	}
	return v
}

func TestPageOffersInputThatModelTakes(t *testing.T) {
	testsize.Long(t)
	input := func(name string, of serving.Type, row ...int) serving.Spec {
		return serving.Spec{Name: name, Type: of, Shape: append([]int{serving.Open}, row...)}
	}
	floats := func(row ...int) reciter { return reciter{input("x", serving.FP32, row...)} }
	tokenizer := &bundle.Tokenizer{File: []byte(`{"model": {"type": "BPE", "merges": [], "vocab": {"_": 0, "a": 1, "b": 2}}}`)}
	columns := bundle.Preprocessing{Columns: []string{"price", "rooms"}}
	pipeline := reciter{input("age", serving.INT64, 1), input("city", serving.BYTES, 1)}
	var none bundle.Preprocessing

	h, models := start(t, Config{})
	b := browser.Open(t, h.URL)
	b.Until(`chosen`)
	for i, c := range []struct {
		model        reciter
		about        bundle.Preprocessing
		offered      string // the element that takes the input
		typed, shown string // a JavaScript value for each of its fields; part of the answer or error
	}{
		{floats(64), bundle.Preprocessing{Tokenizer: tokenizer}, "writing", `'ba'`, "[1 64]=[2,1,0,"},
		{reciter{input("x", serving.BYTES)}, none, "writing", `'a, b'`, `[1]=["a, b"]`},
		{floats(1, 8, 8), none, "drawing", ``, "[1 1 8 8]=[0,"},
		{floats(256), bundle.Preprocessing{Divide: 255}, "drawing", ``, "[1 256]=[0,"},
		{floats(256), none, "numbers", ``, "[1 256]=[0,"},
		{floats(16, 16), none, "numbers", ``, "[1 16 16]=[0,"},
		{floats(2), columns, "fields", `'1400', '.5'`, "[1 2]=[1400,0.5]"},
		{floats(2), columns, "fields", `'1,400', '2'`, `"1,400"`},
		{floats(2), columns, "fields", `'', '2'`, "not finite"},
		{floats(2), none, "fields", `'3', '4'`, "[1 2]=[3,4]"},
		{pipeline, none, "fields", `'9007199254740993', '1,5'`, `[1 1]=[9007199254740993];[1 1]=["1,5"]`},
		{pipeline, none, "fields", `'', 'Bonn'`, `age`},
		{reciter{input("x", serving.INT64, serving.Open)}, none, "numbers", ``, "[1 1]=[0]"},
		{reciter{input("x", serving.INT64, serving.Open)}, none, "numbers", `'{"x": [7, 8, 9007199254740993]}'`, "[1 3]=[7,8,9007199254740993]"},
		{floats(serving.Open, serving.Open), none, "numbers", `'{"x": [[1, 2, 3], [4, 5, 6]]}'`, "[1 2 3]=[1,2,3,4,5,6]"},
		{floats(serving.Open, 2), none, "numbers", `'{"x": [[1, 2], [3], [4, 5, 6]]}'`, "arrays of different lengths"},
		{floats(3, 2), none, "numbers", `'{"x": [[1, 2, 3], [4, 5, 6]]}'`, "has shape [1 2 3]"},
	} {
		name := fmt.Sprint("m", i)
		models.Put(prepared(name, c.model, c.about))
		b.Do(fmt.Sprintf(`choose(%q, '1')`, name))
		if got := b.Do(`['writing', 'drawing', 'fields', 'numbers'].find((id) => !$(id).hidden)`); got != c.offered {
			t.Errorf("%v: the page offers %v, want %s", c.model, got, c.offered)
			continue
		}
		b.Do(fmt.Sprintf(`[%s].forEach((value, i) => Object.assign($(%q).querySelectorAll('input, textarea')[i], { value }).oninput?.())`, c.typed, c.offered))
		if got := b.Do(`ask().catch(say).then(() => $('answer').innerText + $('says').innerText)`).(string); !strings.Contains(got, c.shown) {
			t.Errorf("%v, given %s: the page shows %.200q, want %s", c.model, c.typed, got, c.shown)
		}
	}
}

func TestPageKeepsAttributionsOnOneLine(t *testing.T) {
	testsize.Long(t)
	h, _ := start(t, Config{})
	b := browser.Open(t, h.URL)
	b.Resize(360, 740)
	b.Until(`chosen`)
	b.Do(`$('row').value = '{"x.0": "-1.234e20", "x.1": "1.234e20"}', why()`)
	const lines = `[...$('answer').querySelectorAll('b')].map((b) => b.clientHeight / parseFloat(getComputedStyle(b).lineHeight)).join()`
	if got := b.Do(lines); got != "1,1" {
		t.Errorf("the attributions take %v lines, want 1 each:\n%s", got, b.Do(`$('answer').innerText`))
	}
	b.Shoot("attributions")
}

func TestPageExplainsLanguageModels(t *testing.T) {
	testsize.Long(t)
	h := httptest.NewServer(NewWriting(new(repository.Repository), Config{}, parrots...).Handler())
	t.Cleanup(h.Close)
	b := browser.Open(t, h.URL)
	b.Until(`$('models').hidden && $('others').innerText.includes('a/chatty, plain') && $('others').innerText.endsWith(location.origin + '/v1')`)
	b.Shoot("writers")
}
