package predict

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/rows"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/v2"
)

// An encoder formats predictions for the output file. The header is separate from the rows, so that the files of
// the job's parts (see PartRows) can be concatenated.
type encoder interface {
	// head returns the header that precedes all rows.
	head(rows int) []byte
	// appendRow appends row i of the model's outputs.
	appendRow(out []byte, outputs []serving.Tensor, i int) ([]byte, error)
}

// encoder returns the prediction columns and the encoder for the plan's output.
func (p *Plan) encoder(outputs []serving.Spec) (*answers, encoder, error) {
	a, err := newAnswers(p.Answers, p.Labels, outputs)
	if err != nil {
		return nil, nil, err
	}
	specs := p.kept()
	for _, s := range a.specs(outputs) {
		s.Name = p.answerName(s.Name)
		specs = append(specs, s)
	}
	if r := p.reasons; r != nil && r.array {
		specs = r.specs
	} else if r != nil {
		specs = append(specs, r.specs...)
	}
	for i, s := range specs {
		if slices.ContainsFunc(specs[:i], func(other serving.Spec) bool { return other.Name == s.Name }) {
			return nil, nil, fmt.Errorf("two columns would be named %q: remove one from --keep and --answers, or rename it in the input", s.Name)
		}
	}
	e, err := newEncoder(p.Output, specs)
	if _, ok := e.(csvOutput); ok {
		e = csvOutput{specs, p.Verbatim}
	}
	if _, ok := e.(jsonlOutput); ok && p.Tabular {
		e = jsonlOutput{len(p.Keep), p.reader}
	} else if ok {
		e = jsonlOutput{kept: len(p.Keep)}
	}
	return a, e, err
}

// answerName returns the name of a prediction column in the output. For a tabular model, it adds the prefix
// "predicted_" if an input column with the same name is copied to the output. That clash is common, because both a
// table's target and the predicted class are often named "label".
func (p *Plan) answerName(name string) string {
	if p.Tabular && slices.Contains(p.Keep, name) {
		return "predicted_" + name
	}
	return name
}

func newEncoder(path string, specs []serving.Spec) (encoder, error) {
	ext := strings.ToLower(filepath.Ext(path))
	for _, s := range specs {
		if ext != ".jsonl" && slices.Contains(s.Shape[1:], serving.Open) {
			return nil, fmt.Errorf("%s: output %s of the model has variable-length rows: write .jsonl", path, s.Name)
		}
	}
	switch ext {
	case ".csv":
		return csvOutput{specs: specs}, nil
	case ".jsonl":
		return jsonlOutput{}, nil
	case ".parquet":
		for _, s := range specs {
			if zero, _ := element(s.Type, make([]byte, 8)); zero == nil {
				return nil, fmt.Errorf("%s: output %s is %s, which gorun cannot write to Parquet: write .csv or .jsonl", path, s.Name, s.Type)
			}
		}
		return parquetOutput(specs), nil
	case ".npy":
		if len(specs) != 1 {
			return nil, fmt.Errorf("%s: an array holds one output and the model has %d: write .csv or .jsonl", path, len(specs))
		}
		if descriptions[specs[0].Type] == "" {
			return nil, fmt.Errorf("%s: %s is %s, which gorun cannot write to an array: write .csv or .jsonl", path, specs[0].Name, specs[0].Type)
		}
		return npyOutput(specs[0]), nil
	}
	return nil, fmt.Errorf("%s: the output must be a .csv, .jsonl, .npy or .parquet file", path)
}

// csvOutput writes one column per output element, named after the outputs: y, or y.0, y.1, …
type csvOutput struct {
	specs    []serving.Spec
	verbatim bool
}

func (o csvOutput) head(int) []byte {
	names := o.names()
	for i, name := range names {
		names[i] = (&rows.CSV{Verbatim: o.verbatim}).Quote(name)
	}
	return []byte(strings.Join(names, ",") + "\n")
}

// names returns the column names.
func (o csvOutput) names() (names []string) {
	for _, s := range o.specs {
		if s.Row() == 1 {
			names = append(names, s.Name)
			continue
		}
		for i := range s.Row() {
			names = append(names, fmt.Sprintf("%s.%d", s.Name, i))
		}
	}
	return names
}

func (o csvOutput) appendRow(out []byte, outputs []serving.Tensor, i int) ([]byte, error) {
	return (&rows.CSV{Verbatim: o.verbatim}).Append(out, outputs, i)
}

// jsonlOutput writes one line of JSON per row.
type jsonlOutput struct {
	kept  int             // number of leading outputs that are kept columns, and hold JSON values
	table *tabular.Reader // set for a tabular model, whose rows are objects of plain values instead of arrays
}

func (jsonlOutput) head(int) []byte { return nil }

func (o jsonlOutput) appendRow(out []byte, outputs []serving.Tensor, i int) (_ []byte, err error) {
	line, open, end := len(out), "[", "]"
	if o.table != nil {
		open, end = "", ""
	}
	for _, t := range outputs[:o.kept] {
		out = fmt.Appendf(out, ",%s:%s%s%s", quote(t.Name), open, t.Part(i, i+1).Data[4:], end)
	}
	rest := len(out)
	switch outputs = outputs[o.kept:]; {
	case o.table != nil:
		out, err = o.table.AppendJSON(out, outputs, i)
	case o.kept > 0 && len(outputs) == 1:
		out, err = rows.Append(fmt.Appendf(out, "{%s:", quote(outputs[0].Name)), outputs, i)
		out = append(out, '}')
	default:
		out, err = rows.Append(out, outputs, i)
	}
	if e := (*v2.NotFiniteError)(nil); errors.As(err, &e) {
		return nil, fmt.Errorf("output %s has %v, which JSON can't carry: write .csv or .npy", e.Output, e.Value)
	}
	if err == nil && o.kept > 0 { // join ,"id":7 and {"y":1}
		out[line], out[rest] = '{', ','
	}
	return append(out, '\n'), err
}

// npyOutput writes a NumPy array in format version 1.0.
type npyOutput serving.Spec

var descriptions = map[serving.Type]string{
	serving.FP32: "<f4", serving.FP64: "<f8", serving.INT8: "|i1", serving.INT32: "<i4", serving.INT64: "<i8", serving.UINT8: "|u1", serving.BOOL: "|b1",
}

func (o npyOutput) head(rows int) []byte {
	shape := strconv.Itoa(rows) + ","
	for _, d := range o.Shape[1:] {
		shape += " " + strconv.Itoa(d) + ","
	}
	text := fmt.Sprintf("{'descr': '%s', 'fortran_order': False, 'shape': (%s), }", descriptions[o.Type], shape)
	text += strings.Repeat(" ", 63-(len(text)+10)%64) + "\n" // data begins at a multiple of 64
	head := binary.LittleEndian.AppendUint16([]byte("\x93NUMPY\x01\x00"), uint16(len(text)))
	return append(head, text...)
}

func (npyOutput) appendRow(out []byte, outputs []serving.Tensor, i int) ([]byte, error) {
	row := len(outputs[0].Data) / outputs[0].Rows()
	return append(out, outputs[0].Data[i*row:(i+1)*row]...), nil
}
