package predict

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/rows"
)

// jsonlSource reads JSON Lines. Each row is an array, an object keyed by input name, or an object keyed by column
// name.
type jsonlSource struct {
	plan  *Plan
	specs []serving.Spec
}

func (p *Plan) scanJSONL(specs []serving.Spec) error {
	return p.scanLines(func(line []byte) error {
		if err := tablefile.CheckJSON(line); err != nil {
			return fmt.Errorf("%s, row %d %w", p.Input, p.Rows+1, err)
		}
		p.OwnKeys = p.file.OwnKeys(p.OwnKeys, line)
		if p.Rows == 0 && !p.Tabular {
			return p.chooseKeys(line, specs)
		}
		return nil
	})
}

// chooseKeys selects the keys that feed the model if the rows are objects that are not keyed by input name. Key
// order is not significant in JSON.
func (p *Plan) chooseKeys(first []byte, specs []serving.Spec) error {
	keys := keysOf(first)
	if err := p.adopt(keys, specs); err != nil {
		return err
	}
	if keys == nil && len(p.Columns) > 0 {
		return errors.New("--columns is for tables: a JSON line names the model's inputs itself")
	}
	inputs := make([]string, len(specs))
	for k, s := range specs {
		inputs[k] = s.Name
	}
	if keys == nil || len(p.Columns) == 0 && includes(keys, inputs) {
		return nil
	}
	asked := p.Columns
	if len(asked) == 0 && !includes(keys, columnNames(specs)) {
		asked = numbered(first, keys)
		if len(specs) > 1 || slices.Contains(specs[0].Shape[1:], serving.Open) || len(asked) != specs[0].Row() {
			missing := slices.IndexFunc(inputs, func(name string) bool { return !slices.Contains(keys, name) })
			return fmt.Errorf("%s, row 1: has no %s: the row has %q, so list the input columns with --columns, in the model's order", p.Input, inputs[missing], keys)
		}
		p.Guessed = asked
	}
	at, err := choose(p.Input, keys, asked, specs)
	for _, k := range at {
		p.Keys = append(p.Keys, keys[k])
	}
	return err
}

// numbered returns those of the given keys that have a numeric value in the JSON object row.
func numbered(row []byte, keys []string) (found []string) {
	var values map[string]any
	if json.Unmarshal(row, &values) != nil {
		return nil
	}
	for _, key := range keys {
		if _, is := values[key].(float64); is {
			found = append(found, key)
		}
	}
	return found
}

// keysOf returns the keys of a JSON object in order, or nil if line is not an object.
func keysOf(line []byte) (keys []string) {
	d := json.NewDecoder(bytes.NewReader(line))
	if open, err := d.Token(); err != nil || open != json.Delim('{') {
		return nil
	}
	keys = []string{}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return nil
		}
		keys = append(keys, key.(string))
		var value json.RawMessage
		if d.Decode(&value) != nil {
			return nil
		}
	}
	return keys
}

func (s *jsonlSource) read(part int) ([]serving.Tensor, error) {
	if len(s.plan.Keys) > 0 || len(s.plan.Missing) > 0 && len(s.specs) == 1 && !slices.Contains(s.specs[0].Shape[1:], serving.Open) {
		return s.readFields(part)
	}
	lo, hi := s.plan.span(part)
	nulls, raw := false, make([]json.RawMessage, 0, hi-lo)
	if err := s.plan.eachLine(part, func(line []byte) error {
		nulls, raw = nulls || bytes.Contains(line, []byte("null")), append(raw, bytes.Clone(line))
		return nil
	}); err != nil {
		return nil, err
	}
	tensors, err := rows.Parse(raw, s.specs)
	if e := (*rows.Error)(nil); errors.As(err, &e) {
		return nil, fmt.Errorf("%s, row %d: %w", s.plan.Input, lo+e.Row+1, e.Err)
	}
	for k := 0; nulls && k < len(tensors); k++ {
		if row := gap(&tensors[k]); row >= 0 {
			return nil, fmt.Errorf("%s, row %d: %s has null: a value is missing: fill it in, or set a replacement with --missing",
				s.plan.Input, lo+row+1, tensors[k].Name)
		}
	}
	return tensors, err
}

// gap returns the index of the first row of t that contains a missing value (NaN), or -1 if there is none.
func gap(t *serving.Tensor) int {
	size := t.Type.Bytes()
	if t.Type != serving.FP32 && t.Type != serving.FP64 {
		return -1
	}
	for i := 0; i < len(t.Data); i += size {
		if v := firstFloat(t.Type, t.Data[i:]); v != v {
			return i / (len(t.Data) / t.Rows())
		}
	}
	return -1
}

// firstFloat decodes the first element of FP32 or FP64 data.
func firstFloat(t serving.Type, data []byte) float64 {
	if t == serving.FP64 {
		return math.Float64frombits(binary.LittleEndian.Uint64(data))
	}
	return float64(math.Float32frombits(binary.LittleEndian.Uint32(data)))
}

// readFields returns the model's inputs for one part (see PartRows) of a JSON Lines file. It parses one value at a
// time, which is needed if the rows are keyed by column or may have missing values.
func (s *jsonlSource) readFields(part int) ([]serving.Tensor, error) {
	lo, hi := s.plan.span(part)
	in := empty(s.specs, hi-lo)
	return in, s.plan.eachLine(part, func(line []byte) error {
		fields, err := s.fields(line)
		if err != nil {
			return err
		}
		column := 0
		for k, spec := range s.specs {
			for range spec.Row() {
				in[k].Data, err = s.plan.appendField(in[k].Data, fields[column], column, spec.Type)
				if err != nil && len(s.plan.Keys) > 0 {
					err = fmt.Errorf("%q: %w", s.plan.Keys[column], err)
				}
				if err != nil {
					return err
				}
				column++
			}
		}
		return nil
	})
}

// fields returns, as text, the values in one JSON line that feed the model, with "null" for a missing value.
func (s *jsonlSource) fields(line []byte) (fields []string, err error) {
	var values map[string]json.RawMessage
	if line[0] == '{' {
		if err := json.Unmarshal(line, &values); err != nil {
			return nil, err
		}
	}
	for _, key := range s.plan.Keys {
		value, there := values[key]
		if !there && len(s.plan.Missing) == 0 {
			return nil, fmt.Errorf("has no %q", key)
		}
		field := string(value)
		if len(value) > 0 && value[0] == '"' { // some programs quote numbers
			if err := json.Unmarshal(value, &field); err != nil {
				return nil, err
			}
		}
		fields = append(fields, field)
	}
	if len(s.plan.Keys) > 0 {
		return fields, nil
	}
	input := s.specs[0]
	if values != nil {
		line = values[input.Name]
	}
	d := json.NewDecoder(bytes.NewReader(line))
	d.UseNumber()
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if _, bracket := token.(json.Delim); bracket {
			continue
		}
		if token == nil {
			token = "null"
		}
		fields = append(fields, fmt.Sprint(token))
	}
	if len(fields) != input.Row() {
		return nil, fmt.Errorf("%s has %d numbers, want %d", input.Name, len(fields), input.Row())
	}
	return fields, nil
}
