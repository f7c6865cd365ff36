package server

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// sum adds up the two numbers of a row, and its version.
type sum struct{ version float32 }

func (sum) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "x", Type: serving.FP32, Shape: []int{serving.Open, 2}}}
}

func (sum) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.FP32, Shape: []int{serving.Open, 1}}}
}

func (s sum) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	at := func(i int) float32 { return math.Float32frombits(binary.LittleEndian.Uint32(in[0].Data[4*i:])) }
	out := serving.Tensor{Name: "y", Type: serving.FP32, Shape: []int{in[0].Rows(), 1}}
	for i := range in[0].Rows() {
		out.Data = binary.LittleEndian.AppendUint32(out.Data, math.Float32bits(at(2*i)+at(2*i+1)+s.version))
	}
	return []serving.Tensor{out}, nil
}

func version(number int) *repository.Version {
	return &repository.Version{Model: "sum", Number: number, Queue: queue.New([]serving.Model{sum{float32(number)}}, 8, 64, nil)}
}

func start(t *testing.T, c Config, writers ...Writer) (*httptest.Server, *repository.Repository) {
	models := new(repository.Repository)
	models.Put(version(100))
	models.Put(version(200))
	h := httptest.NewServer(NewWriting(models, c, writers...).Handler())
	t.Cleanup(models.Close)
	t.Cleanup(h.Close)
	return h, models
}

func ask(t *testing.T, method, url, body string, header ...string) (status int, answer string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	out, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(out)
}

const two = `{"inputs":[{"name":"x","datatype":"FP32","shape":[2,2],"data":[1,2,3,4]}]}`

func TestTheProtocols(t *testing.T) {
	h, _ := start(t, Config{Version: "1.2", Routes: Routes{Health: "/healthy", Predict: "/foretell"}, Body: 4096})
	for _, c := range []struct {
		request, body string
		status        int
		want          string
	}{
		{"GET /v2", "", 200, `{"extensions":["binary_tensor_data","classification"],"name":"gorun","version":"1.2"}`},
		{"GET /v2/", "", 200, `"version":"1.2"`},
		{"GET /v2/health/ready", "", 200, `{"live":true,"ready":true}`},
		{"GET /v2/health/live", "", 200, `{"live":true,"ready":true}`},
		{"GET /v2/models/sum/ready", "", 200, `{"name":"sum","ready":true}`},
		{"GET /v2/models/sum", "", 200, `"versions":["100","200"]`},
		{"GET /v2/models/sum/versions/100", "", 200, `"inputs":[{"name":"x","datatype":"FP32","shape":[-1,2]}]`},
		{"GET /v2/models/none", "", 404, `model none: not found`},
		{"GET /v2/models/sum/versions/7/ready", "", 404, `version 7: not found`},
		{"POST /v2/models/sum/infer", two, 200, `{"model_name":"sum","model_version":"200","outputs":[{"name":"y","datatype":"FP32","shape":[2,1],"data":[203,207]}]}`},
		{"POST /v2/models/sum/versions/100/infer", two, 200, `"data":[103,107]`},
		{"POST /v2/models/none/infer", two, 404, `not found`},
		{"POST /v2/models/sum/infer", `{`, 400, `not JSON`},
		{"POST /v2/models/sum/infer", strings.Replace(two, "[2,2]", "[4,1]", 1), 400, `has shape [4 1], the model takes [-1 2]`},
		{"POST /v2/models/sum/infer", strings.Replace(two, `"x"`, `"z"`, 1), 400, `input x is missing`},
		{"POST /v2/models/sum/infer", strings.Repeat(" ", 5000) + two, 413, `too large: at most 4096 bytes are allowed`},
		{"POST /v2/models/sum/infer", `[]`, 400, `{"error":"want {\"inputs\": [`},
		{"POST /v2/models/sum/infer", `{"inputs":{}}`, 400, `{"error":"inputs: want an array, got object"}`},
		{"GET /v2/models/sum/infer", "", 405, ""},
		{"POST /v2/repository/index", "", 200, `[{"name":"sum","version":"100","state":"READY"}`},
		{"GET /v1/models", "", 200, `{"models":["sum"]}`},
		{"POST /v1/models/sum:predict", `{"instances":[[1,2],[3,4]]}`, 200, `{"predictions":[[203],[207]]}`},
		{"POST /v1/models/sum:predict", `{"instances":[{"x":[1,2]}]}`, 200, `{"predictions":[[203]]}`},
		{"POST /v1/models/sum:predict", `{"instances":[[1]]}`, 400, `row 1: x has 1 numbers, want 2`},
		{"POST /v1/models/sum:predict", `{"instances":[]}`, 400, `at least one row`},
		{"POST /v1/models/sum:predict", `[[1,2]]`, 400, `{"error":"want {\"instances\": [row, ...]} with at least one row"}`},
		{"GET /v1/models/sum:predict", "", 405, `requires a POST`},
		{"POST /v1/models/sum:guess", `{}`, 404, `MODEL:predict`},
		{"GET /ping", "", 200, ""},
		{"POST /invocations", `{"instances":[[1,2]]}`, 200, `203`},
		{"POST /score", `{"instances":[[1,2]]}`, 200, `203`},
		{"GET /healthy", "", 200, ""},
		{"POST /foretell", `{"instances":[[1,2]]}`, 200, `203`},
		{"GET /metrics", "", 200, `nv_inference_request_success{model="sum",version="100"} 1`},
		{"GET /nothing", "", 404, `{"error":"no route for /nothing`},
		{"PUT /v2/models/sum/infer", "", 405, `{"error":"/v2/models/sum/infer takes POST, not PUT"}`},
		{"POST /v2/repository/models/sum/unload", "", 404, `when their directories change`},
		{"POST /v2/models/sum/infer", strings.Replace(two, "{", `{"outputs":[{"name":"y","parameters":{"classification":1}}],`, 1), 200, `"datatype":"BYTES","shape":[2,1],"data":["203.000000:0","207.000000:0"]`},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if status, got := ask(t, method, h.URL+path, c.body); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%s %.80s: %d %s\nwant %d %s", c.request, c.body, status, got, c.status, c.want)
		}
	}
}

func TestRowsAsCSV(t *testing.T) {
	h, _ := start(t, Config{})
	const csv, json = "text/csv", "application/json"
	for _, c := range []struct {
		body, kind, accept string
		status             int
		want               string
	}{
		{"1,2\n3, 4\n", csv, "", 200, "203\n207\n"},
		{"1,2\r\n3,4", csv + "; charset=utf-8", "*/*", 200, "203\n207\n"},
		{"1,2", csv, json, 200, `{"predictions":[[203]]}`},
		{`{"instances":[[1,2]]}`, json, csv, 200, "203\n"},
		{"1,2\n3", csv, "", 400, `{"error":"line 2 has 1 fields, want 2"}`},
		{"a,b\n1,2", csv, "", 200, "y\n203"},
		{"a,2\n1,2", csv, "", 400, `{"error":"row 1: column \"x.0\": \"a\" is not a number"}`},
		{"", csv, "", 400, `{"error":"the request has no rows"}`},
	} {
		status, got := ask(t, "POST", h.URL+"/invocations", c.body, "Content-Type", c.kind, "Accept", c.accept)
		if status != c.status || strings.TrimSpace(got) != strings.TrimSpace(c.want) {
			t.Errorf("%q as %s for %q: %d %s\nwant %d %s", c.body, c.kind, c.accept, status, got, c.status, c.want)
		}
	}
}

func TestTokens(t *testing.T) {
	h, _ := start(t, Config{Token: "secret"})
	for want, header := range map[int][]string{401: nil, 200: {"Authorization", "Bearer secret"}} {
		if got, body := ask(t, "GET", h.URL+"/v2", "", header...); got != want {
			t.Errorf("with %v: %d %s, want %d", header, got, body, want)
		}
	}
	if got, _ := ask(t, "GET", h.URL+"/v2", "", "Authorization", "Bearer secret2"); got != 401 {
		t.Errorf("a wrong token: %d", got)
	}
	if got, _ := ask(t, "GET", h.URL+"/v2/health/ready", ""); got != 200 {
		t.Errorf("health without a token: %d", got)
	}
}

func TestNoRequestFailsWhileVersionsAreReplaced(t *testing.T) {
	h, models := start(t, Config{})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	asked := make([]int, 4)
	for i := range asked {
		wg.Go(func() {
			for ctx.Err() == nil {
				status, got := ask(t, "POST", h.URL+"/v2/models/sum/infer", two)
				if status != 200 || !strings.Contains(got, `"data":[203,207]`) {
					t.Errorf("%d %s", status, got)
					return
				}
				asked[i]++
			}
		})
	}
	for range 100 {
		models.Put(version(200))
	}
	cancel()
	wg.Wait()
}

func TestRequestsAreSplitByWeight(t *testing.T) {
	h, models := start(t, Config{})
	if err := models.Split("sum", repository.Share{Version: 100, Weight: 3}, repository.Share{Version: 200, Weight: 1}); err != nil {
		t.Fatal(err)
	}
	count := 0
	const requests = 400
	for range requests {
		if _, got := ask(t, "POST", h.URL+"/v1/models/sum:predict", `{"instances":[[0,0]]}`); strings.Contains(got, "100") {
			count++
		}
	}
	// 300 are expected; 6 deviations of √(400·¾·¼) each way.
	if count < 248 || count > 352 {
		t.Errorf("%d of %d went to the version with 3 of 4 parts", count, requests)
	}
	if err := models.Remove("sum", 100); err != nil {
		t.Fatal(err)
	}
	if _, got := ask(t, "POST", h.URL+"/v1/models/sum:predict", `{"instances":[[0,0]]}`); !strings.Contains(got, "200") {
		t.Errorf("after the other was removed: %s", got)
	}
}

// slow computes when it is told to.
type slow struct {
	sum
	begun, let chan struct{}
}

func (s slow) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	s.begun <- struct{}{}
	<-s.let
	return s.sum.Run(in)
}

func TestRequestsUnderWayAreAnsweredBeforeTheEnd(t *testing.T) {
	m := slow{begun: make(chan struct{}), let: make(chan struct{})}
	models := new(repository.Repository)
	models.Put(&repository.Version{Model: "sum", Number: 1, Queue: queue.New([]serving.Model{m}, 8, 64, nil)})
	l, err := Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- New(models, Config{}).Serve(ctx, l, 10*time.Second) }()
	answered := make(chan string, 1)
	go func() {
		status, got := ask(t, "POST", fmt.Sprintf("http://%s/v2/models/sum/infer", l.Addr()), two)
		answered <- fmt.Sprint(status, got)
	}()
	<-m.begun
	stop()
	for { // until the listener is closed
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			break
		}
		c.Close()
	}
	close(m.let)
	if got := <-answered; !strings.HasPrefix(got, "200") {
		t.Errorf("the request under way: %s", got)
	}
	if err := <-served; err != nil {
		t.Error(err)
	}
	models.Close()
}

// TestNoRequestFailsWhileTheServerEnds has clients ask without a pause on connections that they
// keep. When told that the end is near they leave, and only then it comes.
func TestNoRequestFailsWhileTheServerEnds(t *testing.T) {
	models := new(repository.Repository)
	models.Put(version(200))
	defer models.Close()
	l, err := Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	url := fmt.Sprintf("http://%s/v2/", l.Addr())
	s := New(models, Config{Notice: time.Hour})
	noticed := make(chan time.Time)
	s.after = func(time.Duration) <-chan time.Time { return noticed }
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, l, 10*time.Second) }()
	const clients = 8
	asking := make(chan bool, clients)
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			mine := &http.Client{Transport: new(http.Transport)}
			for first := true; ; first = false {
				response, err := mine.Post(url+"models/sum/infer", "application/json", strings.NewReader(two))
				if err != nil {
					t.Error(err)
					return
				}
				got, err := io.ReadAll(response.Body)
				response.Body.Close()
				if err != nil || response.StatusCode != 200 {
					t.Errorf("%s %s %v", response.Status, got, err)
					return
				}
				if first {
					asking <- true
				}
				if response.Close {
					break
				}
			}
			if status, _ := ask(t, "GET", url+"health/ready", ""); status != 503 {
				t.Errorf("the connection was closed, and health says %d, want 503", status)
			}
		})
	}
	for range clients {
		<-asking
	}
	stop()
	wg.Wait() // all have been told
	close(noticed)
	if err := <-served; err != nil {
		t.Error(err)
	}
}

func TestAnswersAreJSON(t *testing.T) {
	h, _ := start(t, Config{})
	for _, path := range []string{"/v2", "/v2/models/sum", "/v2/models/none", "/v1/models"} {
		if _, got := ask(t, "GET", h.URL+path, ""); !json.Valid([]byte(got)) {
			t.Errorf("%s: %s", path, got)
		}
	}
}
