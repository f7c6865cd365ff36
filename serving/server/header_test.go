package server

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/texts"
)

func TestHeadersAndTextsAreReadOrReported(t *testing.T) {
	models, m := new(repository.Repository), witness{inputOf("x", serving.INT64, 3)}
	defer models.Close()
	hashing := &bundle.Hashing{Function: texts.FNV1a, Words: texts.Words, NGrams: []int{1}, Buckets: 99, Most: 3}
	models.Put(&repository.Version{
		Model: "m", Number: 1, Queue: queue.New([]serving.Model{m}, 64, 64, nil), Data: &repository.Data{},
		Texts: texts.For(&bundle.Preprocessing{Hashing: hashing}, m),
	})
	server := New(models, Config{})
	const present, absent = inCSV + "; header=present", inCSV + "; header=absent"
	for _, c := range []struct {
		media, body string
		rows        int
		want        string // in the warning or error
	}{
		{inCSV, "sentence\nok\nbad\n", 3, "header=present"},
		{inCSV, "plot\ngreat film\n", 2, "header=present"},
		{inCSV, "0,1,2\n5,6,7\n", 2, "header=present"},
		{inCSV, "great film\nawful film\n", 2, ""},
		{present, "sentence\ngreat film\n", 1, ""},
		{present, "0,1,2\n5,6,7\n", 1, ""},
		{absent, "x\ngreat film\n", 2, ""},
		{absent, "0,1,2\n5,6,7\n", 2, ""},
		{inCSV + "; header=yes", "a\n", 0, "want present or absent"},
		{inCSV, "id,sentence\n1,great\n", 0, "send only the text column"},
		{inCSV, "5,6\n", 0, "has 2 numbers, want 3"},
		{inJSON, `{"instances":[{"sentence":"great"}]}`, 1, ""},
		{inJSON, `{"instances":[{"a":"b","c":"d"}]}`, 0, `under the key \"x\"`},
		{inJSON, `{"instances":[123]}`, 0, "want a string"},
		{inJSON, `{"instances":[[5,6]]}`, 0, "has 2 numbers, want 3"},
		{inJSON, `{"instances":["a",null]}`, 2, "row 2 is null"},
	} {
		r, w := httptest.NewRequest("POST", "http://localhost/invocations", strings.NewReader(c.body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", c.media)
		server.Handler().ServeHTTP(w, r)
		body, warning := w.Body.String(), w.Header().Get("X-Gorun-Warning")
		if strings.Count(body, "[3]") != c.rows || !strings.Contains(body+warning, c.want) || c.want == "" && warning != "" {
			t.Errorf("%s %q: %s %s, want %d rows and %q", c.media, c.body, body, warning, c.rows, c.want)
		}
	}
}
