package server

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/repository"
)

// echo notes the id of the last answer, and repeats the labels that it gets.
type echo struct{ id string }

func (e *echo) Saw(a repository.Answer) { e.id = a.ID }

func (*echo) Label(_ context.Context, model string, body []byte, csv bool) ([]byte, error) {
	return fmt.Appendf(nil, "%s %s %v", model, body, csv), nil
}

func TestAnswersReturnTheIDThatLabelsNeed(t *testing.T) {
	models, v, seen := new(repository.Repository), version(100), new(echo)
	models.Put(v)
	models.Watch(seen)
	defer models.Close()
	s := New(models, Config{})
	post := func(path, body string, header ...string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		s.Handler().ServeHTTP(w, r)
		return w
	}
	in := v.Inputs()[0]
	row := "[1" + strings.Repeat(",1", in.Row()-1) + "]"
	v1, v2 := `{"instances":[`+row+`]}`, fmt.Sprintf(`{"inputs":[{"name":%q,"datatype":%q,"shape":[1,%d],"data":%s}]}`, in.Name, in.Type, in.Row(), row)
	path := "/v2/models/" + v.Model
	if w := post(path+"/labels", ""); w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "--keep-rows") {
		t.Errorf("labels where no rows are kept: %d %s", w.Code, w.Body)
	}
	if w := post(path+"/infer", v2); w.Code != http.StatusOK || w.Header().Get("X-Request-Id") != "" || seen.id != "" {
		t.Errorf("no rows are kept: %d %s, with the id %q", w.Code, w.Body, seen.id)
	}
	s.TakeLabels(seen)
	if w := post("/invocations", v1); seen.id == "" || w.Header().Get("X-Request-Id") != seen.id {
		t.Errorf("kept as %q, answered with %v %s", seen.id, w.Header(), w.Body)
	}
	if w := post(path+"/infer", v2); !strings.Contains(w.Body.String(), `"id":"`+seen.id+`"`) {
		t.Errorf("kept as %q, answered with %s", seen.id, w.Body)
	}
	if post("/invocations", v1, "X-Request-Id", "mine"); seen.id != "mine" {
		t.Errorf("kept as %q, want the caller's id", seen.id)
	}
	if w := post(path+"/labels", "lines", "Content-Type", "text/csv"); w.Body.String() != v.Model+" lines true" {
		t.Errorf("labels: %d %s", w.Code, w.Body)
	}
}
