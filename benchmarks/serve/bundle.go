package main

import (
	"fmt"
	"net/http"
	"time"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

// The input and output sizes of MNIST.
const pixels, classes = 784, 10

// saveBundle exports a perceptron with the given hidden layer sizes as a new version in the model directory dir.
// The weights are random, because the cost of a request does not depend on them.
func saveBundle(dir string, hidden []int, seed uint64) (version int, err error) {
	layers := nn.Sequential{}
	for i, n := range hidden {
		layers = append(layers, nn.Name(fmt.Sprintf("fc%d", i+1), nn.Linear{Out: n}), nn.ReLU{})
	}
	layers = append(layers, nn.Name(fmt.Sprintf("fc%d", len(hidden)+1), nn.Linear{Out: classes}))
	net := nn.Net{Input: nn.Shape{pixels}, Layer: layers, Loss: nn.CrossEntropy{OneHot: true}, Seed: seed}
	m, err := model.Of(net)
	if err != nil {
		return 0, err
	}
	var tensors []checkpoint.Tensor
	for _, p := range m.Params() {
		tensors = append(tensors, checkpoint.Tensor(p))
	}
	return export.Save(dir, export.Trained{Net: net, Tensors: tensors})
}

// replace makes the server reload its model the given number of times. Each time, it adds a new version to the
// model directory dir, and waits until the server has loaded it.
func replace(t target, dir string, hidden []int, times int) error {
	for i := range times {
		version, err := saveBundle(dir, hidden, uint64(i)+2)
		if err != nil {
			return err
		}
		path := fmt.Sprintf("/v2/models/%s/versions/%d/ready", bundle.Name(dir), version)
		for begin := time.Now(); ; <-time.After(5 * time.Millisecond) {
			status, err := t.status(path)
			if err != nil {
				return err
			}
			if status == http.StatusOK {
				break
			}
			if time.Since(begin) > responseTimeout {
				return fmt.Errorf("version %d of %s is not served after %v: does the server serve this directory?", version, dir, responseTimeout)
			}
		}
	}
	return nil
}
