package predict

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/texts"
)

// Reasons configures the explanations that are written with the predictions.
type Reasons struct {
	Method    explain.Method `json:"method"` // in a plan, the method that was chosen
	Class     string         `json:"class,omitempty"`
	Reference []string       `json:"reference,omitempty"` // reference values: one, or one per column
	Strongest int            `json:"strongest,omitempty"` // number of attributions to write; 0 for all
	HeatMaps  string         `json:"heat_maps,omitempty"` // directory for one heat map per row
}

// For text, and for rows with more than maxReasons elements, only the fewReasons strongest attributions are written
// by default.
const (
	maxReasons = 1024
	fewReasons = 5
)

// reasons computes the feature attributions that a batch prediction job writes for each row, as configured by
// Reasons.
type reasons struct {
	Reasons
	explainer *explain.Explainer
	options   explain.Options
	specs     []serving.Spec // the explanation columns
	array     bool           // write only the attributions, without predictions
}

// initReasons prepares to explain the predictions of m as p.Reasons requests, and fills in the defaults of those
// options. It returns nil if p.Reasons is nil.
func (p *Plan) initReasons(m serving.Engine) (*reasons, error) {
	if p.Reasons == nil || p.reasons != nil {
		return p.reasons, nil
	}
	if reading, ok := m.(texts.Engine); ok {
		m = reading.Engine
	}
	about := explain.Of(m)
	about.File = func() ([]byte, error) { return bundle.ReadExact(p.Bundle, p.Version, p.Model) }
	var err error
	if about.Prepared, err = bundle.Prepared(p.Bundle, p.Version); err != nil {
		return nil, err
	}
	if about.Baseline, err = bundle.Baseline(p.Bundle, p.Version); err != nil {
		return nil, err
	}
	r := &reasons{Reasons: *p.Reasons, explainer: explain.New(about), array: strings.EqualFold(filepath.Ext(p.Output), ".npy")}
	if err := r.choose(); err != nil {
		return nil, err
	}
	n, name := r.explainer.Parts()
	if p.Texts {
		n = 0
	}
	if !r.array {
		r.columns(n, name)
	} else {
		r.specs = []serving.Spec{{Name: "attribution", Type: serving.FP32, Shape: []int{serving.Open, n}}}
		if n == 0 || r.Strongest > 0 || len(p.Keep) > 0 {
			return nil, fmt.Errorf("%s: an array holds only attributions, the same number for every row: "+
				"write .csv, .jsonl or .parquet", p.Output)
		}
		if len(about.Inputs) == 1 {
			r.specs[0].Shape = about.Inputs[0].Shape
		}
	}
	p.Reasons, p.reasons = &r.Reasons, r
	return r, nil
}

// choose validates the explanation options and selects the attribution method.
func (r *reasons) choose() (err error) {
	r.options = explain.Options{Method: r.Method, Class: r.Class}
	var values []float64
	for _, text := range r.Reference {
		v, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
		if err != nil {
			return fmt.Errorf("the reference has %q: want a number", text)
		}
		values = append(values, v)
	}
	if values != nil {
		if r.options.Reference, err = r.explainer.Reference(values); err != nil {
			return err
		}
	}
	if r.Method, err = r.explainer.Choose(r.options); err != nil {
		return err
	}
	r.options.Method = r.Method
	if r.HeatMaps == "" {
		return nil
	}
	if !r.explainer.Pictures() {
		return explain.ErrNoPicture
	}
	r.HeatMaps, err = filepath.Abs(r.HeatMaps)
	return err
}

// columns declares the explanation columns for rows with n features. n is 0 if the number varies.
func (r *reasons) columns(n int, name func(part int) string) {
	add := func(name string, t serving.Type) {
		r.specs = append(r.specs, serving.Spec{Name: name, Type: t, Shape: []int{serving.Open}})
	}
	add("explained.class", serving.BYTES)
	for _, name := range []string{"value", "base", "gap"} {
		add("explained."+name, serving.FP32)
	}
	if r.Strongest == 0 && (n == 0 || n > maxReasons) {
		r.Strongest = fewReasons
	}
	r.Strongest = min(r.Strongest, maxReasons)
	if n > 0 {
		r.Strongest = min(r.Strongest, n)
	}
	for i := range r.Strongest {
		add(fmt.Sprintf("reason.%d", i+1), serving.BYTES)
		add(fmt.Sprintf("attribution.%d", i+1), serving.FP32)
	}
	if r.Strongest == 0 {
		for part := range n {
			add("attribution."+name(part), serving.FP32)
		}
	}
}

// appendTo appends the explanation columns to a batch's predictions. first is the index of the batch's first row in
// the input.
func (r *reasons) appendTo(ctx context.Context, m serving.Model, in, answers []serving.Tensor, first int) ([]serving.Tensor, error) {
	rows, row := in[0].Rows(), make([]serving.Tensor, len(in))
	columns := empty(r.specs, rows)
	for i := range rows {
		for k := range in {
			row[k] = in[k].Part(i, i+1)
		}
		x, err := r.explainer.Explain(ctx, m.Run, row, r.options)
		if err == nil && r.HeatMaps != "" {
			err = r.draw(x, first+i)
		}
		if err != nil {
			return nil, fmt.Errorf("row %d: %w", first+i+1, err)
		}
		r.append(columns, x)
	}
	if r.array {
		return columns, nil
	}
	return append(answers, columns...), nil
}

// append adds the explanation x of one input row to the explanation columns of the output.
func (r *reasons) append(columns []serving.Tensor, x *explain.Explanation) {
	number := func(values ...float64) {
		for _, v := range values {
			columns[0].Data = binary.LittleEndian.AppendUint32(columns[0].Data, math.Float32bits(float32(v)))
			if !r.array {
				columns = columns[1:]
			}
		}
	}
	text := func(s string) { columns[0].Data, columns = serving.AppendString(columns[0].Data, s), columns[1:] }
	if !r.array {
		text(x.Class)
		number(x.Value, x.Base, x.Gap)
	}
	if r.Strongest == 0 {
		number(x.Attributions...)
		return
	}
	for _, part := range x.Strongest(r.Strongest) {
		text(x.Name(part))
		number(x.Attributions[part])
	}
	for len(columns) > 0 {
		text("")
		number(0)
	}
}

// draw writes the attribution heat map of one input row as a PNG file. row is zero-based. The image is written
// before the row's predictions.
func (r *reasons) draw(x *explain.Explanation, row int) error {
	picture, err := x.HeatMap()
	if err != nil {
		return err
	}
	if err := write(filepath.Join(r.HeatMaps, fmt.Sprintf("row-%06d.png", row+1)), picture); err != nil {
		return &diskError{err}
	}
	return nil
}

// diskError wraps a failure to write a heat map, so that it is not reported as an InputError.
type diskError struct{ error }

// makeHeatMaps creates the heat map directory. It must be empty unless the job is being resumed.
func (p *Plan) makeHeatMaps() error {
	if p.Reasons == nil || p.Reasons.HeatMaps == "" {
		return nil
	}
	dir := p.Reasons.HeatMaps
	if before, err := Read(p.Output); err != nil || before.Reasons == nil || before.Reasons.HeatMaps != dir {
		if drawn, _ := os.ReadDir(dir); len(drawn) > 0 {
			return errors.New(dir + " is not empty: remove it, or choose another directory for the heat maps")
		}
	}
	return os.MkdirAll(dir, 0o755)
}
