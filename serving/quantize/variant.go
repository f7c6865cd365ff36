package quantize

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Request specifies a quantized variant to create.
type Request struct {
	Bundle  string // must already be verified
	Version int
	Kind    Kind
	Trial
	Calibrate string  // file of samples, or "" for the rows of Test
	Drop      float64 // maximum allowed drop in accuracy
	Output    string  // bundle that the variant is added to
}

// Make quantizes the model, measures both the quantized variant and the original, and passes the measurements to
// the callback tell. It writes the variant unless accuracy drops by more than r.Drop.
func (r *Request) Make(tell func([]Measured) error) error {
	prepared, err := bundle.Prepared(r.Bundle, r.Version)
	if err != nil {
		return err
	}
	if prepared != nil && prepared.Table != nil {
		return fmt.Errorf("bundle %s, version %d, was trained on a table, and only networks are quantized: "+
			"for a smaller model, train fewer trees or use fewer columns", r.Bundle, r.Version)
	}
	m, err := bundle.Load(r.Bundle, r.Version)
	if err != nil {
		return err
	}
	samples, err := r.samples(m, prepared)
	if err != nil {
		return err
	}
	small, err := Apply(r.Kind, m, samples)
	if err != nil {
		return err
	}
	measured, first, err := r.compare([]Variant{{"float32", m}, {string(r.Kind), small}}, []*bundle.Preprocessing{prepared, prepared})
	if err != nil {
		return err
	}
	if err := tell(measured); err != nil {
		return err
	}
	was, is := measured[0].Accuracy, measured[1].Accuracy
	const rounding = 1e-9 // in floating point, 1 − 0.7 > 0.3
	if was-is > r.Drop+rounding {
		return fmt.Errorf("%s has an accuracy of %.2f %%, down from %.2f %%: "+
			"the drop exceeds --max-accuracy-drop %v, so nothing was written", r.Kind, 100*is, 100*was, r.Drop)
	}
	run, err := engine.Load(small)
	if err != nil {
		return err
	}
	like, err := baseline.Measure(run, [][]serving.Tensor{first.FirstBatch})
	if err != nil {
		return err
	}
	return r.write(small, like, was, is)
}

// samples returns the calibration samples for m, if it needs any.
func (r *Request) samples(m *onnx.Model, p *bundle.Preprocessing) ([][]serving.Tensor, error) {
	if r.Kind != Static && r.Calibrate == "" {
		return nil, nil
	}
	run, err := engine.Load(m)
	if err != nil {
		return nil, err
	}
	set := r.set(p)
	set.Test = cmp.Or(r.Calibrate, r.Test)
	return set.Batches(run)
}

// write adds the quantized model m to the output bundle, with the original model's metrics, provenance and
// preprocessing. The argument like holds m's reference distributions for drift detection. The arguments was and is
// are the accuracies before and after quantization.
func (r *Request) write(m *onnx.Model, like []baseline.Distribution, was, is float64) error {
	d, err := bundle.Describe(r.Bundle, r.Version)
	if err != nil {
		return err
	}
	metrics, provenance := map[string]float64{}, map[string]string{}
	maps.Copy(metrics, d.Metrics)
	maps.Copy(provenance, d.Provenance)
	if r.Labels == "" && len(r.LabelColumns) == 0 {
		metrics["agreement_with_float32"] = is
	} else {
		metrics["accuracy_float32"], metrics["accuracy"] = was, is
	}
	provenance["variant"] = string(r.Kind)
	provenance["variant_of"] = fmt.Sprintf("%s, version %d, sha256:%s", d.Model, r.Version, d.SHA256)
	_, err = bundle.Write(r.Output, bundle.Version{Model: m, Metrics: metrics, Provenance: provenance, Baseline: like, Preprocessing: d.Preprocessing})
	return err
}
