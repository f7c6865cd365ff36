package export

import (
	"github.com/gorun-ml/gorun/serving/bundle"
)

// Check returns a function for worker.State.CheckOutput, which refuses a job before its first step if
// FromSession(s, dir, t) would fail after the last: dir can't take a bundle, or the network has no form in
// ONNX. t needs no Tensors or Metrics. If it has no Net, only dir is checked. An empty dir passes.
func Check(dir string, t Trained) func() error {
	return func() error {
		if dir == "" {
			return nil
		}
		if err := bundle.CheckWritable(dir); err != nil {
			return err
		}
		return t.checkNetwork()
	}
}

// checkNetwork returns the error that converting t's network would give, if t has one.
func (t Trained) checkNetwork() error {
	if t.Net == nil {
		return nil
	}
	if net, ok := t.adapted(); ok { // as merge will make it
		net.Base, net.Adapters = nil, nil
		t.Net = net
	}
	m, err := outline(t.Net)
	if err != nil {
		return err
	}
	if _, err := t.prepare(m); err != nil {
		return err
	}
	return t.checkSamples(m)
}

// refusal is a failure that would recur if the rank were restarted. The job ends with status 64.
type refusal struct{ error }

// Unwrap returns the reason.
func (r refusal) Unwrap() error { return r.error }

// BadInput tells package worker not to restart the rank.
func (refusal) BadInput() bool { return true }
