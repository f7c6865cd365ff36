package export

import (
	"github.com/gorun-ml/gorun/serving/bundle"
)

// Check returns a function for worker.State.CheckOutput that fails a job before its first step if FromSession(s,
// dir, t) would fail after the last. It checks that a bundle can be written to dir and that the network can be
// converted to ONNX. t needs no Tensors or Metrics. If t has no Net, only dir is checked. If dir is empty, nothing
// is checked.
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

// checkNetwork returns an error if t.Net cannot be exported to ONNX or does not match t.Samples. It returns nil if
// t has no network.
func (t Trained) checkNetwork() error {
	if t.Net == nil {
		return nil
	}
	if net, ok := t.adapted(); ok { // the network as merge will produce it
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

// permanentError is a failure that would recur if the rank were restarted. The job exits with status 64.
type permanentError struct{ error }

// Unwrap returns the underlying error.
func (r permanentError) Unwrap() error { return r.error }

// BadInput marks the error as one that a retry cannot fix. Package worker checks for this method, and does not
// restart the rank.
func (permanentError) BadInput() bool { return true }
