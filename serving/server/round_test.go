package server

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// mirror answers with its input.
type mirror struct{ sum }

func (m mirror) Outputs() []serving.Spec                         { return m.Inputs() }
func (mirror) Run(in []serving.Tensor) ([]serving.Tensor, error) { return in, nil }

func mirrored() *repository.Version {
	return &repository.Version{Model: "sum", Number: 300, Queue: queue.New([]serving.Model{mirror{}}, 8, 64, nil)}
}

// TestAnswersAreRounded on all protocols; the first class is the model's also where rounding makes a tie.
func TestAnswersAreRounded(t *testing.T) {
	config := Config{Round: new(1)}
	h, models := start(t, config)
	models.Put(mirrored())
	const tensor = `"inputs":[{"name":"x","datatype":"FP32","shape":[1,2],"data":[0.49,0.51]}]}`
	for _, c := range []struct{ path, body, accept, want string }{
		{"/v1/models/sum:predict", `{"instances":[[0.26,-0.01]]}`, "", `[[0.3,0]]`},
		{"/invocations", `{"instances":[[0.26,-1.23]]}`, "text/csv", "0.3,-1.2\n"},
		{"/v2/models/sum/infer", `{` + tensor, "", `"data":[0.5,0.5]`},
		{"/v2/models/sum/infer", `{"parameters":{"binary_data_output":true},` + tensor, "", "\x00\x00\x00\x3f\x00\x00\x00\x3f"},
		{"/v2/models/sum/infer", `{"outputs":[{"name":"x","parameters":{"classification":1}}],` + tensor, "", `["0.500000:1"]`},
	} {
		if _, got := ask(t, "POST", h.URL+c.path, c.body, "Accept", c.accept); !strings.Contains(got, c.want) {
			t.Errorf("%s %s: %q, want %q", c.path, c.body, got, c.want)
		}
	}
	conn, models, _ := dial(t, config)
	models.Put(mirrored())
	r := twoRows("sum", "")
	r.Inputs[0].Contents.Fp32Contents = []float32{0.49, 0.51, 0.77, 0.23}
	r.Outputs = []*pb.ModelInferRequest_InferRequestedOutputTensor{
		{Name: "x"},
		{Name: "x", Parameters: map[string]*pb.InferParameter{"classification": {ParameterChoice: &pb.InferParameter_Int64Param{Int64Param: 1}}}},
	}
	answer, err := pb.NewGRPCInferenceServiceClient(conn).ModelInfer(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	numbers, classes := answer.Outputs[0].Contents.Fp32Contents, bytes.Join(answer.Outputs[1].Contents.BytesContents, []byte(" "))
	if [4]float32(numbers) != [4]float32{0.5, 0.5, 0.8, 0.2} || string(classes) != "0.500000:1 0.800000:0" {
		t.Errorf("over gRPC: %v and %s", numbers, classes)
	}
}

func TestAllFloatsAreRoundedInACopy(t *testing.T) {
	s := &Server{config: Config{Round: new(2)}}
	for _, c := range []struct {
		kind        serving.Type
		given, want any
	}{
		{serving.FP64, []float64{0.126, math.MaxFloat64, math.Inf(-1), math.NaN()}, []float64{0.13, math.MaxFloat64, math.Inf(-1), math.NaN()}},
		{serving.FP16, kernels.ToF16(0.126), kernels.ToF16(0.13)},
		{serving.BF16, kernels.ToBF16(0.126), kernels.ToBF16(0.13)},
		{serving.INT32, int32(126), int32(126)},
	} {
		given, _ := binary.Append(nil, binary.LittleEndian, c.given)
		want, _ := binary.Append(nil, binary.LittleEndian, c.want)
		in := []serving.Tensor{{Type: c.kind, Data: bytes.Clone(given)}}
		if got := s.rounded(in)[0].Data; len(got) == 0 || !bytes.Equal(got, want) || !bytes.Equal(in[0].Data, given) {
			t.Errorf("%s %v: %x, want %x; the original is %x", c.kind, c.given, got, want, in[0].Data)
		}
	}
}
