package learncmd

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/learn/encode"
	"github.com/gorun-ml/gorun/worker"
)

// classWeights is the value of --class-weights: "balanced", or a list of CLASS=WEIGHT.
type classWeights []string

func (c classWeights) balanced() bool { return len(c) == 1 && c[0] == "balanced" }

// byName parses the CLASS=WEIGHT pairs into parallel slices. It returns nil slices for "balanced".
func (c classWeights) byName() (names []string, weights []float64, err error) {
	if c.balanced() {
		return nil, nil, nil
	}
	for _, typed := range c {
		at := strings.LastIndex(typed, "=")
		weight, err := strconv.ParseFloat(typed[at+1:], 32)
		if at < 0 || err != nil || !(weight > 0) || math.IsInf(weight, 0) {
			return nil, nil, fmt.Errorf("--class-weights %q: want either balanced or positive weights by class, as in fraud=20,ok=1", typed)
		}
		if slices.Contains(names, typed[:at]) {
			return nil, nil, fmt.Errorf("--class-weights lists the class %q twice", typed[:at])
		}
		names, weights = append(names, typed[:at]), append(weights, weight)
	}
	return names, weights, nil
}

// apply applies the class weights to the training rows. Validation rows are unaffected.
func (c classWeights) apply(s *worker.Session, in *fitState) error {
	if len(c) == 0 {
		return nil
	}
	target, _ := in.train.Target()
	if target.Categories == nil {
		return worker.BadInput(fmt.Errorf(
			"--class-weights requires classification, but target %q was read as numbers; add --task classes, or weight rows with --weight", target.Name))
	}
	weights, err := c.of(s, in, target.Categories)
	if err != nil {
		return err
	}
	for class, weight := range weights {
		in.result.ClassWeights = append(in.result.ClassWeights, namedValue{Name: target.Categories[class], Value: weight})
	}
	in.train, err = encode.WeighClasses(s, in.train, weights)
	return err
}

// of returns one weight for each name in classes. With "balanced", the weights are computed from the training rows.
// Otherwise an unlisted class has weight 1.
func (c classWeights) of(s *worker.Session, in *fitState, classes []string) ([]float64, error) {
	if c.balanced() {
		return encode.BalancedWeights(s, in.train)
	}
	names, typed, err := c.byName()
	weights := slices.Repeat([]float64{1}, len(classes))
	for i, name := range names {
		class := slices.Index(classes, name)
		if class < 0 {
			some := fmt.Sprintf("%.40q", classes[:min(len(classes), maxBars)])
			err = errors.New("--class-weights: the target has no class " + strconv.Quote(name) + ": its classes include " + some[1:len(some)-1])
			break
		}
		weights[class] = typed[i]
	}
	return weights, worker.BadInput(err)
}
