package v2

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

var fp32 = numeric.Encode[float32]

func TestRequestsInJSONAndBinaryAreTheSame(t *testing.T) {
	text := `{"id":"7","inputs":[{"name":"x","datatype":"FP32","shape":[2,2],"data":[[1,2.5],[-3e1,0]]}],"outputs":[{"name":"y","parameters":{"binary_data":true}}]}`
	got, err := ParseRequest([]byte(text), -1)
	if err != nil {
		t.Fatal(err)
	}
	want := &Request{
		ID: "7", Inputs: []serving.Tensor{{Name: "x", Type: serving.FP32, Shape: []int{2, 2}, Data: fp32(1, 2.5, -30, 0)}},
		Outputs: []Wanted{{Name: "y", Binary: true}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	header := `{"id":"7","inputs":[{"name":"x","datatype":"FP32","shape":[2,2],"parameters":{"binary_data_size":16}}],"outputs":[{"name":"y"}],"parameters":{"binary_data_output":true}}`
	got, err = ParseRequest(append([]byte(header), fp32(1, 2.5, -30, 0)...), len(header))
	if err != nil {
		t.Fatal(err)
	}
	want.Binary = true
	if !reflect.DeepEqual(got, want) {
		t.Errorf("in binary: got %+v\nwant %+v", got, want)
	}
}

func TestBadRequestsSayWhatIsWrong(t *testing.T) {
	const in = `{"inputs":[{"name":"x","datatype":`
	for body, want := range map[string]string{
		`{`:            "not JSON at byte 1",
		`{}`:           "no inputs",
		`{"inputs":7}`: "inputs: want an array, got number",
		`{"inputs":[` + strings.Repeat("{},", 1<<20) + `{}]}`:                                               "more than 4096 inputs or outputs",
		in + `"FP33","shape":[1],"data":[1]}]}`:                                                             `input x: datatype "FP33" is not supported`,
		in + `"FP32","shape":[-1],"data":[1]}]}`:                                                            "negative dimension",
		in + `"FP32","shape":[1]}]}`:                                                                        "input x: it has no data",
		in + `"FP32","shape":[2],"data":[1]}]}`:                                                             "1 numbers for shape [2], want 2",
		in + `"FP32","shape":[1],"data":[1,2]}]}`:                                                           "more than the 1 numbers",
		in + `"FP32","shape":[1],"data":["a"]}]}`:                                                           `data has "a", which is not a valid FP32`,
		in + `"FP32","shape":[1],"data":[1e99]}]}`:                                                          "1e99, which is not a valid FP32",
		in + `"UINT8","shape":[1],"data":[256]}]}`:                                                          "256, which is not a valid UINT8",
		in + `"INT32","shape":[1],"data":[1.5]}]}`:                                                          "1.5, which is not a valid INT32",
		in + `"FP32","shape":[1],"data":1}]}`:                                                               "data is not an array",
		in + `"FP32","shape":[4294967296,4294967296],"data":[1]}]}`:                                         "too large",
		in + `"FP32","shape":[1],"parameters":{"binary_data_size":4}}]}`:                                    "binary_data_size is 4, 0 bytes are left",
		in + `"FP32","shape":[1],"parameters":{"binary_data_size":5}}]}`:                                    "binary_data_size is 5, shape [1] of FP32 takes 4",
		in + `"FP32","shape":[1],"data":` + strings.Repeat("[", 20) + `1` + strings.Repeat("]", 20) + `}]}`: "nested more than 16 deep",
	} {
		if _, err := ParseRequest([]byte(body), -1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %q, want %q", body, err, want)
		}
	}
	if _, err := ParseRequest([]byte(`{"inputs":[]}`), 99); err == nil {
		t.Error("a header longer than the body was taken")
	}
}

func TestResponses(t *testing.T) {
	r := Response{Model: "m", Version: "1", ID: "7", Outputs: []serving.Tensor{
		{Name: "y", Type: serving.FP32, Shape: []int{1, 2}, Data: fp32(0.1, -2)},
		{Name: "k", Type: serving.INT64, Shape: []int{1}, Data: binary.LittleEndian.AppendUint64(nil, math.MaxUint64)},
	}}
	body, header, err := r.Append(nil, &Request{})
	if err != nil || header != -1 || !json.Valid(body) {
		t.Fatalf("%s, header %d, %v", body, header, err)
	}
	want := `{"model_name":"m","model_version":"1","id":"7","outputs":[{"name":"y","datatype":"FP32","shape":[1,2],"data":[0.1,-2]},{"name":"k","datatype":"INT64","shape":[1],"data":[-1]}]}`
	if string(body) != want {
		t.Errorf("got  %s\nwant %s", body, want)
	}
	body, header, err = r.Append(nil, &Request{Outputs: []Wanted{{Name: "y", Binary: true}}})
	if err != nil || !json.Valid(body[:header]) || string(body[header:]) != string(fp32(0.1, -2)) {
		t.Errorf("in binary: %q, header %d, %v", body, header, err)
	}
	if _, _, err := r.Append(nil, &Request{Outputs: []Wanted{{Name: "z"}}}); err == nil {
		t.Error("an output that is not there was answered")
	}
	r.Outputs[0].Data = fp32(float32(math.NaN()), 0)
	if _, _, err := r.Append(nil, &Request{}); err == nil || !strings.Contains(err.Error(), "NaN at element 0") {
		t.Errorf("NaN in JSON: %v", err)
	}
}

// Elements of each type come back as they were sent.
func TestElementsOfAnyType(t *testing.T) {
	for typ, data := range map[serving.Type]string{
		serving.FP16: "[0.5,-2]", serving.BF16: "[0.5,-2]", serving.FP32: "[0.5,-2]", serving.FP64: "[0.1,-2]",
		serving.INT8: "[-128,127]", serving.INT16: "[-32768,3]", serving.INT32: "[-2147483648,3]", serving.INT64: "[-9223372036854775808,3]",
		serving.UINT8: "[255]", serving.UINT16: "[65535]", serving.UINT32: "[4294967295]", serving.UINT64: "[18446744073709551615]",
		serving.BOOL: "[true,false]", serving.BYTES: `["Köln","","a \"b\", c]"]`,
	} {
		read, err := Numbers([]byte(data), typ, 3)
		if err != nil {
			t.Errorf("%s: %v", typ, err)
			continue
		}
		if got, err := AppendNumbers(nil, serving.Tensor{Type: typ, Data: read}); err != nil || string(got) != data {
			t.Errorf("%s: %s, want %s: %v", typ, got, data, err)
		}
	}
	for _, bad := range []string{`["a`, `["a\"]`, `[a]`, `["a" "b"]`, `["a","b","c","d"]`} {
		if data, err := Numbers([]byte(bad), serving.BYTES, 3); err == nil {
			t.Errorf("%s is taken for the strings %q", bad, data)
		}
	}
}

func FuzzParseRequest(f *testing.F) {
	f.Add([]byte(`{"inputs":[{"name":"x","datatype":"FP32","shape":[2,2],"data":[[1,2],[3,4]]}]}`), -1)
	f.Add([]byte(`{"inputs":[{"name":"x","datatype":"INT8","shape":[1],"parameters":{"binary_data_size":1}}]}a`), 81)
	f.Fuzz(func(t *testing.T, body []byte, header int) {
		r, err := ParseRequest(body, header)
		if err != nil {
			return
		}
		for _, in := range r.Inputs {
			n := 1
			for _, d := range in.Shape {
				n *= d
			}
			if in.Type.Count(in.Data) != n {
				t.Errorf("%d bytes for %s %v", len(in.Data), in.Type, in.Shape)
			}
		}
	})
}
