package worker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// ValidationLoss is the name of the mean loss over the validation data. If the loss ignores some targets, it is
// the mean over those that count, so a language model's perplexity is its exponential.
const ValidationLoss = "val_loss"

// Validation has Train evaluate the model after each epoch, on all ranks together. Its results are part
// of the state, so a lost rank or a resume neither skips nor repeats one. The zero value validates nothing.
type Validation struct {
	Data    Data
	Metrics Metrics // beside ValidationLoss, which a Scorer has
	Every   int     // steps between validations, and after the last; 0 means after each epoch

	// Target is the name of the input that Metrics get as their target. By default it is the last input.
	// With more than two inputs it is the one that fits the model's output; set Target if several do.
	Target string

	// Maximize or Minimize names the metric that says which model is better. Without either, it is the
	// lower ValidationLoss.
	Maximize, Minimize string
	// KeepBest keeps the weights of the best validation. After the loop, Evaluate, Save and Trained use them.
	KeepBest bool
	// Patience ends training after so many validations in a row without a better model; 0 means never.
	Patience int
	Plateau  Plateau
}

// Plateau multiplies the learning rate by Factor after every Patience validations in a row without a better
// model. The zero value leaves the rate alone.
type Plateau struct {
	Patience int
	Factor   float64 // 0 means 0.1
}

// names lists the metrics in the order of their values, and says what is wrong with v.
func (v *Validation) names(hasLoss bool) ([]string, error) {
	names := slices.Sorted(maps.Keys(v.Metrics))
	for _, name := range names {
		if err := checkValueName(name); err != nil {
			return nil, err
		}
		if v.Metrics[name] == nil {
			return nil, fmt.Errorf("metric %q is nil: give it a function, such as worker.Accuracy", name)
		}
	}
	if hasLoss {
		names = append([]string{ValidationLoss}, names...)
	}
	switch {
	case v.Data == nil || v.Data.Len() == 0:
		return nil, errors.New("it has no samples: set its Data")
	case len(names) == 0 || len(names) > mostValues:
		return nil, fmt.Errorf("it has %d metrics: want 1 to %d", len(names), mostValues)
	case hasLoss && v.Metrics[ValidationLoss] != nil:
		return nil, fmt.Errorf("%s is named twice, as it is the model's loss: give the metric another name", ValidationLoss)
	case min(v.Every, v.Patience, v.Plateau.Patience) < 0:
		return nil, errors.New("a number of steps or validations is negative: want 0 or more")
	case !(v.Plateau.Factor >= 0 && v.Plateau.Factor < 1) || v.Plateau.Factor > 0 && v.Plateau.Patience == 0:
		return nil, fmt.Errorf("its Plateau is %+v: want a Patience from 1, and a Factor between 0 and 1", v.Plateau)
	case v.Maximize != "" && v.Minimize != "":
		return nil, errors.New("it has both Maximize and Minimize: choose one")
	case v.compares() && !slices.Contains(names, v.goal()):
		return nil, fmt.Errorf("there is no metric %q: have Maximize or Minimize name one of %s", v.goal(), strings.Join(names, ", "))
	}
	return names, nil
}

func (v *Validation) goal() string { return cmp.Or(v.Maximize, v.Minimize, ValidationLoss) }

// compares says whether anything depends on which model is better.
func (v *Validation) compares() bool {
	return v.KeepBest || v.Patience != 0 || v.Plateau != Plateau{} || v.Maximize+v.Minimize != ""
}

// used says whether v is not the zero value.
func (v *Validation) used() bool {
	return v.Data != nil || v.Metrics != nil || v.Every != 0 || v.Target != "" || v.compares()
}

// record is what validations have found. Its slices are tensors of the state.
type record struct {
	*Validation
	names      []string
	counts     []int64
	last, best []float64 // by name
	since      int64     // the step after which training turned to other data, and patience starts again
	target     *int      // the position of the input that metrics get; nil until it is chosen
}

// The counts of a record. Steps count from 1, and 0 is none.
const (
	dueStep = iota
	doneStep
	bestStep
	sinceBest // validations
	reductions
	recordCounts
)

// absorb takes in the validation that is due, and reports whether it is the best. NaN never is.
func (r *record) absorb(values []float64) (better bool) {
	c := r.counts
	if c[doneStep] <= r.since {
		c[sinceBest] = 0
	}
	c[doneStep] = c[dueStep]
	copy(r.last, values)
	at := slices.Index(r.names, r.goal())
	if at < 0 {
		return false
	}
	gain := r.best[at] - values[at]
	if r.Maximize != "" {
		gain = -gain
	}
	if gain > 0 || c[bestStep] == 0 && !math.IsNaN(gain) {
		c[bestStep], c[sinceBest] = c[doneStep], 0
		copy(r.best, values)
		return true
	}
	c[sinceBest]++
	if every := int64(r.Plateau.Patience); every > 0 && c[sinceBest]%every == 0 {
		c[reductions]++
	}
	return false
}

// peak tells people when the best validation was.
func (r *record) peak() string {
	if r.counts[bestStep] == 0 {
		return r.goal() + " was never a number, so no model is best"
	}
	return fmt.Sprintf("%s was best after step %d", r.goal(), r.counts[bestStep])
}

// pending says whether a validation is due and not done. Like the next two, it takes a nil record.
func (r *record) pending() bool { return r != nil && r.counts[doneStep] < r.counts[dueStep] }

// exhausted says whether training has stopped early.
func (r *record) exhausted() bool {
	return r != nil && r.Patience > 0 && r.counts[doneStep] > r.since && r.counts[sinceBest] >= int64(r.Patience)
}

// factor is what plateaus have multiplied the learning rate by.
func (r *record) factor() float64 {
	if r == nil {
		return 1
	}
	return math.Pow(cmp.Or(r.Plateau.Factor, 0.1), float64(r.counts[reductions]))
}
