package server

import (
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/texts"
)

// A model whose bundle says how texts become numbers is asked by texts, over each protocol.
func TestTextsAreAskedFor(t *testing.T) {
	h, models := start(t, Config{})
	v := version(300)
	v.Texts = texts.For(&bundle.Preprocessing{Tokens: []string{"a", "b", "c"}}, sum{}.Inputs())
	models.Put(v)
	for _, c := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"/v1/models/sum:predict", `{"instances":["bc","a"]}`, 200, `{"predictions":[[303],[300]]}`},
		{"/v1/models/sum:predict", `{"instances":[{"x":"bc"}]}`, 200, `{"predictions":[[303]]}`},
		{"/v1/models/sum:predict", `{"instances":[[1,2]]}`, 200, `{"predictions":[[303]]}`},
		{"/v1/models/sum:predict", `{"instances":["bc","d"]}`, 400, `text 2: the model has no token for 'd'`},
		{"/v1/models/sum:predict", `{"instances":[[1]]}`, 400, `x has 1 numbers, want 2`},
		{"/v2/models/sum/infer", `{"inputs":[{"name":"x","datatype":"BYTES","shape":[2,1],"data":["bc","a"]}]}`, 200, `"data":[303,300]`},
		{"/v2/models/sum/infer", `{"inputs":[{"name":"x","datatype":"BYTES","shape":[2],"data":["bc","a"]}]}`, 200, `"data":[303,300]`},
		{"/v2/models/sum/infer", `{"inputs":[{"name":"x","datatype":"BYTES","shape":[1,2],"data":["bc","a"]}]}`, 400, `want one string per row`},
		{"/v2/models/sum/infer", two, 200, `"data":[303,307]`},
		{"/v2/models/sum/versions/200/infer", `{"inputs":[{"name":"x","datatype":"BYTES","shape":[1],"data":["bc"]}]}`, 400, `input x is BYTES, the model takes FP32`},
	} {
		if status, got := ask(t, "POST", h.URL+c.path, c.body); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%s: %d %s\nwant %d %s", c.body, status, got, c.status, c.want)
		}
	}
}

// A row may be an object of a table's columns, and lack a number where the model can do without.
func TestRowsOfColumns(t *testing.T) {
	h, models := start(t, Config{})
	v := version(300)
	v.Data = &repository.Data{Columns: []string{"sepal length", "width"}}
	models.Put(v)
	for body, want := range map[string]string{
		`{"instances":[{"width":1,"id":7,"sepal_length":2}]}`: `{"predictions":[[303]]}`,
		`{"instances":[{"x":[1,2]},[3,4]]}`:                   `{"predictions":[[303],[307]]}`,
		`{"instances":[{"width":1}]}`:                         `row 1: has no \"sepal length\"`,
		`{"instances":[[1,null]]}`:                            `NaN`, // which this model answers, and JSON can't carry
	} {
		if _, got := ask(t, "POST", h.URL+"/v1/models/sum:predict", body); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant %s", body, got, want)
		}
	}
}
