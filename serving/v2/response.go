package v2

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
)

// A Response is an inference response.
type Response struct {
	Model, Version, ID string
	Outputs            []serving.Tensor
	Exact              []serving.Tensor // the outputs before rounding; nil without rounding
	Labels             []string         // class names, in output order
	Warnings           []string         // sent as the lines of the "warnings" parameter
}

// Append appends the response to out: the JSON, followed by any outputs that were requested in binary. header is
// the length of the JSON if binary data follows it, and -1 otherwise.
func (r *Response) Append(out []byte, request *Request) (body []byte, header int, err error) {
	outputs := r.Outputs
	binary := make([]bool, len(outputs))
	for i := range binary {
		binary[i] = request.Binary
	}
	if len(request.Outputs) > 0 {
		outputs, binary = nil, nil
		for _, w := range request.Outputs {
			i := slices.IndexFunc(r.Outputs, func(t serving.Tensor) bool { return t.Name == w.Name })
			if i < 0 {
				return nil, 0, &NoOutputError{w.Name}
			}
			t, exact := r.Outputs[i], r.Outputs[i]
			if r.Exact != nil {
				exact = r.Exact[i]
			}
			if w.Classes > 0 {
				if t, err = serving.ClassesBy(t, exact, w.Classes, r.Labels); err != nil {
					return nil, 0, &serving.BadRequest{Err: err}
				}
			}
			outputs, binary = append(outputs, t), append(binary, w.Binary)
		}
	}
	begin := len(out)
	out = append(out, `{"model_name":`...)
	out = appendString(out, r.Model)
	out = append(out, `,"model_version":`...)
	out = appendString(out, r.Version)
	if r.ID != "" {
		out = append(out, `,"id":`...)
		out = appendString(out, r.ID)
	}
	if len(r.Warnings) > 0 {
		out = append(out, `,"parameters":{"warnings":`...)
		out = append(appendString(out, strings.Join(r.Warnings, "\n")), '}')
	}
	out = append(out, `,"outputs":[`...)
	for i, t := range outputs {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, `{"name":`...)
		out = appendString(out, t.Name)
		out = append(out, `,"datatype":"`...)
		out = append(out, t.Type...)
		out = append(out, `","shape":[`...)
		for k, d := range t.Shape {
			if k > 0 {
				out = append(out, ',')
			}
			out = strconv.AppendInt(out, int64(d), 10)
		}
		if binary[i] {
			out = append(out, `],"parameters":{"binary_data_size":`...)
			out = strconv.AppendInt(out, int64(len(t.Data)), 10)
			out = append(out, `}}`...)
			continue
		}
		out = append(out, `],"data":`...)
		if out, err = AppendNumbers(out, t); err != nil {
			return nil, 0, err
		}
		out = append(out, '}')
	}
	out = append(out, `]}`...)
	header = -1
	for i, t := range outputs {
		if binary[i] {
			if header < 0 {
				header = len(out) - begin
			}
			out = append(out, t.Data...)
		}
	}
	return out, header, nil
}

// A NoOutputError reports a request for an output that the model does not have.
type NoOutputError struct{ Name string }

// Error returns a message that names the output.
func (e *NoOutputError) Error() string {
	return fmt.Sprintf("the model has no output %s", e.Name)
}

func appendString(out []byte, s string) []byte {
	text, _ := json.Marshal(s) // marshaling a string cannot fail
	return append(out, text...)
}
