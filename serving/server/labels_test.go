package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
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
	named := func(id string) string { return `{"id":` + id + `,` + v1[1:] }
	if w := post("/invocations", named(`"a"`)); w.Code != http.StatusOK || strings.Contains(w.Body.String(), `"id"`) || seen.id != "a" {
		t.Errorf("no rows are kept: %d %s, with the id %q", w.Code, w.Body, seen.id)
	}
	s.TakeLabels(seen)
	for body, want := range map[string]string{
		v1: "", named(`"order-17"`): "order-17", named(`"Köln \"1\""`): `Köln "1"`, named("9007199254740993"): "9007199254740993",
		named("null"): "", named(`{"id":"inner"}`): "",
	} {
		for _, header := range []string{"", "mine"} {
			w := post("/v1/models/"+v.Model+":predict", body, "X-Request-Id", header)
			var got struct {
				ID          string
				Predictions []any
			}
			err := json.Unmarshal(w.Body.Bytes(), &got)
			if err != nil || len(got.Predictions) != 1 || got.ID == "" || got.ID != cmp.Or(want, header, seen.id) || got.ID != seen.id || got.ID != w.Header().Get("X-Request-Id") {
				t.Errorf("%s with the header %q: kept as %q, answered with %v %s", body, header, seen.id, w.Header(), w.Body)
			}
		}
	}
	if w := post("/invocations", named(`"a"`), "Accept", "text/csv"); w.Header().Get("X-Request-Id") != "a" || strings.Contains(w.Body.String(), "id") {
		t.Errorf("CSV is answered with %v %s", w.Header(), w.Body)
	}
	if w := post("/invocations", v1); seen.id == "" || w.Header().Get("X-Request-Id") != seen.id {
		t.Errorf("kept as %q, answered with %v %s", seen.id, w.Header(), w.Body)
	}
	if w := post(path+"/infer", v2); !strings.Contains(w.Body.String(), `"id":"`+seen.id+`"`) {
		t.Errorf("kept as %q, answered with %s", seen.id, w.Body)
	}
	post("/invocations", v1, "X-Request-Id", "mine")
	if seen.id != "mine" {
		t.Errorf("kept as %q, want the caller's id", seen.id)
	}
	if w := post(path+"/labels", "l\xednes", "Content-Type", "text/csv; charset=latin1"); w.Body.String() != v.Model+" línes true" {
		t.Errorf("labels: %d %s", w.Code, w.Body)
	}
}

func TestAnIDThatFitsNoHeaderIsOnlyInTheBody(t *testing.T) {
	s := summing(t, Config{})
	s.TakeLabels(new(echo))
	h := httptest.NewServer(s.Handler())
	defer h.Close()
	for _, id := range []string{`"a\u0000b"`, `"a\r\nSet-Cookie: b"`, `"` + strings.Repeat("a", maxIDBytes+1) + `"`} {
		for path, body := range map[string]string{"/v1/models/sum:predict": `{"instances":[[1,2]]}`, "/v2/models/sum/infer": two} {
			response, err := h.Client().Post(h.URL+path, inJSON, strings.NewReader(`{"id":`+id+`,`+body[1:]))
			if err != nil {
				t.Fatalf("%s with the id %s: %v", path, id, err)
			}
			text, err := io.ReadAll(response.Body)
			response.Body.Close()
			if err != nil || !strings.Contains(string(text), `"id":`+id) || response.Header["X-Request-Id"] != nil {
				t.Errorf("%s with the id %s: %v %s, %v", path, id, response.Header, text, err)
			}
		}
	}
}

// Whatever id a request has, its answer returns the same.
func FuzzID(f *testing.F) {
	f.Add([]byte(`{"id":"a\n","instances":[[1]]}`))
	f.Add([]byte(`{"instances":[{"id":"a"}],"id":1e3}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		id := idIn(body)
		if answer := withID([]byte(`{"predictions":[]}`), id); !json.Valid(answer) || idIn(answer) != id {
			t.Errorf("%q is returned as %s", id, answer)
		}
	})
}
