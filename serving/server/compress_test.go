package server

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

func pack(text, encoding string) string {
	var out bytes.Buffer
	var to io.WriteCloser = gzip.NewWriter(&out)
	if encoding == "deflate" {
		to = zlib.NewWriter(&out)
	}
	io.WriteString(to, text)
	to.Close()
	return out.String()
}

// TestPackedRequestsAndAnswers has clients pack what they send, and get long answers packed.
func TestPackedRequestsAndAnswers(t *testing.T) {
	h, _ := start(t, Config{Body: 8192})
	url := h.URL + "/v1/models/sum:predict"
	const rows = 400
	many := `{"instances":[` + strings.TrimSuffix(strings.Repeat("[1,2],", rows), ",") + `]}`
	for _, encoding := range []string{"gzip", "deflate"} {
		status, got := ask(t, "POST", url, pack(many, encoding), "Content-Encoding", encoding, "Accept-Encoding", encoding)
		if status != 200 {
			t.Fatalf("%s: %d %s", encoding, status, got)
		}
		var from io.Reader
		var err error
		if encoding == "gzip" {
			from, err = gzip.NewReader(strings.NewReader(got))
		} else {
			from, err = zlib.NewReader(strings.NewReader(got))
		}
		if err != nil {
			t.Errorf("%s: the answer is not packed: %v", encoding, err)
			continue
		}
		if text, err := io.ReadAll(from); err != nil || strings.Count(string(text), "203") != rows {
			t.Errorf("%s: %.80s, %v", encoding, text, err)
		}
	}
	for _, c := range []struct {
		body, encoding string
		status         int
		want           string
	}{
		{`{"instances":[[1,2]]}`, "identity", 200, "203"},
		{pack(`{"instances":[[1,2]]}`, "gzip"), "GZIP", 200, "203"},
		{many, "gzip", 400, "the body is not gzip"},
		{pack(many, "gzip")[:40], "gzip", 400, "unexpected EOF"},
		{many, "br", http.StatusUnsupportedMediaType, "send the body as gzip, as deflate, or uncompressed"},
		{pack(strings.Repeat(" ", 1<<20), "gzip"), "gzip", http.StatusRequestEntityTooLarge, "at most 8192 bytes are allowed"},
	} {
		if status, got := ask(t, "POST", url, c.body, "Content-Encoding", c.encoding); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%.20q as %s: %d %s, want %d %s", c.body, c.encoding, status, got, c.status, c.want)
		}
	}
}

func TestWhichPackingAClientTakes(t *testing.T) {
	for header, want := range map[string]string{
		"": "", "gzip": "gzip", "deflate, gzip;q=0.5, br": "gzip", "deflate": "deflate", "gzip;q=0": "", "gzip; q=0.0, deflate": "deflate", "br, zstd": "",
	} {
		if got := accepted(header); got != want {
			t.Errorf("%q: %q, want %q", header, got, want)
		}
	}
}

// TestPackedMessages has a client pack its messages, and bounds what they become.
func TestPackedMessages(t *testing.T) {
	conn, _, _ := dial(t, Config{Body: 1 << 20, Bodies: 3 << 20})
	client, packed := pb.NewGRPCInferenceServiceClient(conn), grpc.UseCompressor("gzip")
	r, err := client.ModelInfer(t.Context(), twoRows("sum", ""), packed)
	if err != nil || r.Outputs[0].Contents.Fp32Contents[1] != 207 {
		t.Fatal(r, err)
	}
	if r, err := client.ModelReady(t.Context(), &pb.ModelReadyRequest{Name: "sum"}, packed); err != nil || !r.Ready {
		t.Error(r, err)
	}
	large := twoRows("sum", "")
	large.Inputs[0].Contents, large.RawInputContents = nil, [][]byte{make([]byte, 2<<20)}
	if _, err := client.ModelInfer(t.Context(), large, packed); grpcstatus.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "1048576 bytes after decompression") {
		t.Errorf("2 MiB of zeros: %v", err)
	}
	for range 20 { // what they took is given back
		if _, err := client.ModelInfer(t.Context(), twoRows("sum", ""), packed); err != nil {
			t.Fatal(err)
		}
	}
	asked := twoRows("sum", "")
	asked.Outputs = []*pb.ModelInferRequest_InferRequestedOutputTensor{{
		Name: "y", Parameters: map[string]*pb.InferParameter{"classification": {ParameterChoice: &pb.InferParameter_Int64Param{Int64Param: 1}}},
	}}
	if r, err := client.ModelInfer(t.Context(), asked); err != nil || r.Outputs[0].Datatype != "BYTES" || string(r.Outputs[0].Contents.BytesContents[1]) != "207.000000:0" {
		t.Errorf("the best class: %v, %v", r, err)
	}
}
