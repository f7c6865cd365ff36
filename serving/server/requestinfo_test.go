package server

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/gorun-ml/gorun/serving/repository"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// TestEachAnswerIsCounted has requests fail in all the ways that a client can cause, and looks for
// each of them in the metrics, where they were 0 before.
func TestEachAnswerIsCounted(t *testing.T) {
	models := new(repository.Repository)
	models.Put(version(1))
	s, address := listen(t, models, Config{Token: "secret"})
	s.Observe("sum", "1") // as the loader does
	metrics := func() string {
		_, text := ask(t, "GET", "http://"+address+"/metrics", "", "Authorization", "Bearer secret")
		return text
	}
	before := metrics()
	for _, want := range []string{
		`nv_inference_request_success{model="sum",version="1"} 0`,
		`nv_inference_request_failure{model="sum",reason="REJECTED",version="1"} 0`,
		`nv_inference_request_failure{model="sum",reason="OTHER",version="1"} 0`,
		`gorun_responses_total{protocol="http",status="422"} 0`,
		`gorun_responses_total{protocol="grpc",status="InvalidArgument"} 0`,
	} {
		if !strings.Contains(before, want) {
			t.Errorf("before any request %s is not there", want)
		}
	}
	for _, c := range []struct {
		path, body string
		status     int
	}{
		{"/v2/models/sum/infer", two, 200},
		{"/v2/models/sum/infer", "{", 400},
		{"/v1/models/sum:predict", `{"instances":[[1]]}`, 400},
		{"/v1/models/sum:predict", `{"instances":[[3e38,3e38]]}`, 422},
		{"/v2/models/other/infer", two, 404},
	} {
		if status, got := ask(t, "POST", "http://"+address+c.path, c.body, "Authorization", "Bearer secret"); status != c.status {
			t.Errorf("%s %s: %d %s, want %d", c.path, c.body, status, got, c.status)
		}
	}
	if status, _ := ask(t, "POST", "http://"+address+"/v2/models/sum/infer", two); status != 401 {
		t.Errorf("without a token: %d", status)
	}
	after := metrics()
	for _, want := range []string{
		`nv_inference_request_success{model="sum",version="1"} 1`,
		`nv_inference_request_failure{model="sum",reason="REJECTED",version="1"} 2`,
		`nv_inference_request_failure{model="sum",reason="OTHER",version="1"} 1`,
		`gorun_responses_total{protocol="http",status="400"} 2`,
		`gorun_responses_total{protocol="http",status="401"} 1`,
		`gorun_responses_total{protocol="http",status="404"} 1`,
		`gorun_responses_total{protocol="http",status="422"} 1`,
	} {
		if !strings.Contains(after, want) {
			t.Errorf("%s is not in\n%s", want, after)
		}
	}
}

// TestTheLogSaysWhatWasAsked names the version, and the client's own numbers of request and trace. What
// machines ask every few seconds is not there.
func TestTheLogSaysWhatWasAsked(t *testing.T) {
	var lines bytes.Buffer
	config := Config{Log: slog.New(slog.NewJSONHandler(&lines, nil))}
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	h, _ := start(t, config)
	for _, path := range []string{"/metrics", "/v2/health/ready", "/ping"} {
		ask(t, "GET", h.URL+path, "")
	}
	ask(t, "POST", h.URL+"/v2/models/sum/infer", strings.Replace(two, "{", `{"id":"r7",`, 1), "traceparent", "00-"+trace+"-00f067aa0ba902b7-01")
	ask(t, "POST", h.URL+"/v1/models/sum:predict", `{"instances":[[1]]}`, "X-Request-Id", "r8")
	h.Close()
	conn, _, stop := dial(t, config)
	client := pb.NewGRPCInferenceServiceClient(conn)
	if _, err := client.ServerReady(t.Context(), &pb.ServerReadyRequest{}); err != nil {
		t.Error(err)
	}
	if _, err := client.ModelInfer(metadata.AppendToOutgoingContext(t.Context(), "traceparent", "00-"+trace+"-00f067aa0ba902b7-01"), twoRows("sum", "100")); err != nil {
		t.Error(err)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	text := strings.Split(strings.TrimSpace(lines.String()), "\n")
	want := []map[string]any{
		{"model": "sum", "version": "200", "id": "r7", "trace": trace, "status": 200., "rows": 2.},
		{"model": "sum", "version": "200", "id": "r8", "status": 400., "error": "row 1: x has 1 numbers, want 2"},
		{"model": "sum", "version": "100", "id": "7", "trace": trace, "status": "OK", "rows": 2.},
	}
	if len(text) != len(want) {
		t.Fatalf("%d lines, want %d: %s", len(text), len(want), &lines)
	}
	for i, line := range text {
		got := make(map[string]any)
		if err := json.Unmarshal([]byte(line), &got); err != nil {
			t.Fatal(err)
		}
		for key, value := range want[i] {
			if got[key] != value {
				t.Errorf("%s is %v, want %v, in %s", key, got[key], value, line)
			}
		}
		if took, ok := got["took_ms"].(float64); !ok || took <= 0 {
			t.Errorf("took_ms is %v", got["took_ms"])
		}
	}
}
