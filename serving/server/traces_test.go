package server

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
	"github.com/gorun-ml/gorun/serving/trace"
)

// TestRequestsAreTraced goes on with the traces of clients, over HTTP and gRPC.
func TestRequestsAreTraced(t *testing.T) {
	told := make(chan string, 1)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		told <- string(text)
	}))
	defer collector.Close()
	config := Config{Traces: trace.New(collector.URL, "digits", func(line string) { t.Error(line) })}
	web, _ := start(t, config)
	conn, _, _ := dial(t, config)
	const one, other = "4bf92f3577b34da6a3ce929d0e0e4736", "5bf92f3577b34da6a3ce929d0e0e4736"
	if status, got := ask(t, "POST", web.URL+"/v2/models/sum/infer", two, "traceparent", "00-"+one+"-00f067aa0ba902b7-01"); status != 200 {
		t.Errorf("%d %s", status, got)
	}
	ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", "00-"+other+"-00f067aa0ba902b7-01")
	if _, err := pb.NewGRPCInferenceServiceClient(conn).ModelInfer(ctx, twoRows("sum", "")); err != nil {
		t.Error(err)
	}
	web.Close() // and so its requests have ended
	ended, end := context.WithCancel(t.Context())
	end()
	config.Traces.Run(ended)
	text := <-told
	for want, times := range map[string]int{
		one: 2, other: 2, `"name":"infer"`: 2, `"name":"POST /v2/models/{model}/infer"`: 1, `"name":"inference.GRPCInferenceService/ModelInfer"`: 1,
		`{"key":"version","value":{"stringValue":"200"}}`: 2, `{"key":"http.response.status_code","value":{"intValue":"200"}}`: 1,
	} {
		if got := strings.Count(strings.ToLower(text), strings.ToLower(want)); got != times {
			t.Errorf("%s is there %d times, want %d, in\n%s", want, got, times, text)
		}
	}
}
