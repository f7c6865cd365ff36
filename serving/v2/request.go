// Package v2 (implementation detail) implements the HTTP wire format of the Open Inference Protocol, version 2.
// Requests and responses are JSON. Tensor data is either inline or, with the binary extension, follows the JSON
// (https://github.com/kserve/open-inference-protocol, https://docs.nvidia.com/deeplearning/triton-inference-server/).
package v2

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/gorun-ml/gorun/serving"
)

// Request is one inference request. Tensors may alias the body that it was read from.
type Request struct {
	ID      string
	Inputs  []serving.Tensor
	Outputs []Wanted // empty means all outputs
	Binary  bool     // return outputs in binary, unless Outputs overrides this
}

// Wanted is an output that the client requested by name.
type Wanted struct {
	Name    string
	Binary  bool
	Classes int // return the top Classes values per row (see serving.Classes); 0 for the raw output
}

type jsonRequest struct {
	ID         string       `json:"id"`
	Inputs     []jsonTensor `json:"inputs"`
	Outputs    []jsonOutput `json:"outputs"`
	Parameters struct {
		Binary bool `json:"binary_data_output"`
	} `json:"parameters"`
}

type jsonTensor struct {
	Name       string          `json:"name"`
	Datatype   serving.Type    `json:"datatype"`
	Shape      []int           `json:"shape"`
	Data       json.RawMessage `json:"data"`
	Parameters struct {
		Size *int `json:"binary_data_size"`
	} `json:"parameters"`
}

type jsonOutput struct {
	Name       string `json:"name"`
	Parameters struct {
		Binary  *bool `json:"binary_data"`
		Classes int   `json:"classification"`
	} `json:"parameters"`
}

// maxInputs limits the number of inputs, and of outputs, in a request.
const maxInputs = 64

// ParseRequest parses a request body that consists of JSON followed by any binary tensors. header is the length of
// the JSON in bytes, or -1 if the whole body is JSON. Errors are suitable for the client.
func ParseRequest(body []byte, header int) (*Request, error) {
	if header < 0 {
		header = len(body)
	}
	if header > len(body) {
		return nil, fmt.Errorf("Inference-Header-Content-Length is %d, the body has %d bytes", header, len(body))
	}
	if r, err := parsePlain(body, header); err == nil {
		return r, nil
	}
	if tooManyElements(body[:header]) {
		return nil, fmt.Errorf("more than %d inputs or outputs: at most %d are allowed", maxDecoded, maxInputs)
	}
	var j jsonRequest
	if err := json.Unmarshal(body[:header], &j); err != nil {
		return nil, explain(err)
	}
	return j.request(body[header:])
}

// maxDecoded is a loose limit on a request's inputs or outputs that is checked before the JSON is decoded, to bound
// the memory that decoding uses. The exact limit, maxInputs, is checked afterwards.
const maxDecoded = 1 << 12

// tooManyElements reports whether the lists in the top-level object exceed maxDecoded elements. It runs before
// decoding, because an empty element takes many times its encoded size in memory.
func tooManyElements(text []byte) bool {
	depth, commas := 0, 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		case ',':
			if depth == 2 {
				commas++
			}
		}
	}
	return commas >= maxDecoded
}

// errNotPlain is returned by the fast path, parsePlain, for a request that must be parsed entirely by
// encoding/json. It is never shown to clients.
var errNotPlain = errors.New("not a plain request")

// parsePlain is the fast path of ParseRequest. It cuts the numeric arrays out of the JSON, so that encoding/json
// does not scan every number. Any error only means that the fast path does not apply.
func parsePlain(body []byte, header int) (*Request, error) {
	short, arrays, ok := Cut(body[:header], "data")
	var j jsonRequest
	if !ok || len(arrays) == 0 || tooManyElements(short) || json.Unmarshal(short, &j) != nil {
		return nil, errNotPlain
	}
	pasted := 0
	for i := range j.Inputs {
		t := &j.Inputs[i]
		if t.Data == nil {
			continue
		}
		if t.Data, ok = Pasted(t.Data, arrays); !ok || t.Parameters.Size != nil {
			return nil, errNotPlain
		}
		pasted++
	}
	if pasted != len(arrays) {
		return nil, errNotPlain // an array outside the inputs would go unvalidated
	}
	return j.request(body[header:])
}

// request converts the decoded JSON part of a request to a Request. rest is the binary tensor data that follows the
// JSON.
func (j *jsonRequest) request(rest []byte) (*Request, error) {
	if len(j.Inputs) == 0 {
		return nil, errors.New("the request has no inputs")
	}
	if len(j.Inputs) > maxInputs || len(j.Outputs) > maxInputs {
		return nil, fmt.Errorf("%d inputs and %d outputs: at most %d are allowed", len(j.Inputs), len(j.Outputs), maxInputs)
	}
	r := &Request{ID: j.ID, Binary: j.Parameters.Binary}
	for _, t := range j.Inputs {
		in, err := t.tensor(&rest)
		if err != nil {
			return nil, fmt.Errorf("input %s: %w", t.Name, err)
		}
		r.Inputs = append(r.Inputs, in)
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d bytes follow the last binary input", len(rest))
	}
	for _, o := range j.Outputs {
		w := Wanted{Name: o.Name, Binary: r.Binary, Classes: o.Parameters.Classes}
		if w.Classes < 0 {
			return nil, fmt.Errorf("output %s: classification is %d: want a number of classes", w.Name, w.Classes)
		}
		if o.Parameters.Binary != nil {
			w.Binary = *o.Parameters.Binary
		}
		r.Outputs = append(r.Outputs, w)
	}
	return r, nil
}

// tensor converts one input of a request to a Tensor. Its data comes from the JSON or, for a binary input, is
// consumed from the front of *rest.
func (j *jsonTensor) tensor(rest *[]byte) (serving.Tensor, error) {
	t := serving.Tensor{Name: j.Name, Type: j.Datatype, Shape: j.Shape}
	size := t.Type.Bytes()
	if size == 0 && t.Type != serving.BYTES {
		return t, fmt.Errorf("datatype %q is not supported", j.Datatype)
	}
	elements := 1
	for _, d := range t.Shape {
		if d < 0 {
			return t, fmt.Errorf("shape %v has a negative dimension", t.Shape)
		}
		if d > 0 && elements > maxElements/d {
			return t, fmt.Errorf("shape %v is too large", t.Shape)
		}
		elements *= d
	}
	if n := j.Parameters.Size; n != nil {
		if *n != elements*size && t.Type != serving.BYTES {
			return t, fmt.Errorf("binary_data_size is %d, shape %v of %s takes %d", *n, t.Shape, t.Type, elements*size)
		}
		if *n > len(*rest) {
			return t, fmt.Errorf("binary_data_size is %d, %d bytes are left", *n, len(*rest))
		}
		t.Data, *rest = (*rest)[:*n:*n], (*rest)[*n:]
		if t.Type.Count(t.Data) != elements {
			return t, fmt.Errorf("%d bytes are not the %d strings of shape %v", *n, elements, t.Shape)
		}
		return t, nil
	}
	if j.Data == nil {
		return t, errors.New("it has no data")
	}
	var err error
	if t.Data, err = Numbers(j.Data, t.Type, elements); err != nil {
		return t, err
	}
	if n := t.Type.Count(t.Data); n != elements {
		return t, fmt.Errorf("%d numbers for shape %v, want %d", n, t.Shape, elements)
	}
	return t, nil
}

// maxElements prevents overflow in size calculations. Memory is limited by the body size.
const maxElements = 1 << 32

func explain(err error) error {
	var syntax *json.SyntaxError
	var typed *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		return fmt.Errorf("not JSON at byte %d: %w", syntax.Offset, err)
	case errors.As(err, &typed) && typed.Field == "":
		return fmt.Errorf(`want {"inputs": [{"name": …, "datatype": …, "shape": […], "data": […]}]}, got %s`, typed.Value)
	case errors.As(err, &typed):
		return fmt.Errorf("%s: want %s, got %s", typed.Field, named(typed.Type.Kind()), typed.Value)
	}
	return err
}

// named returns the JSON term for a field's kind, for error messages.
func named(k reflect.Kind) string {
	switch k {
	case reflect.Slice:
		return "an array"
	case reflect.Struct:
		return "an object"
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	}
	return "a 64-bit integer"
}
