package model_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// Steps count from 1 in the feature tests.
const (
	featureBatch  = 12
	featureData   = tokenData(3*featureBatch + 2) // an epoch's last batch has fewer samples than most jobs have replicas
	stepsPerEpoch = 4
	killStep      = 3
	resizeStep    = 6 // the last step before the resize
)

// A killMoment is the point of killStep at which a rank is killed.
type killMoment int

const (
	noKill        killMoment = iota
	killInForward            // when the first rank reads a sample, so that no rank can complete the step
	killInUpdate             // when the first rank asks for the learning rate
	killAtReport             // when the first rank reports the step, which others may not have applied yet
)

func (m killMoment) String() string {
	return [...]string{"never", "in the forward pass", "in the update", "at the report"}[m]
}

// A featureJob is one launch of the training program.
type featureJob struct {
	features featureSet
	ranks    int
	epochs   int // including those of the checkpoint that the job resumes from
	kill     killMoment
	victim   int
	resize   int // the number of ranks after resizeStep; 0 for no resize

	driver string // the CUDA driver library; "" for the CPU

	evaluateFirst bool // calls Evaluate before the loop over Steps, in every generation
	evaluateSteps bool // calls Evaluate after every step
}

func (j featureJob) String() string {
	text := fmt.Sprintf("%q on %d ranks", j.features, j.ranks)
	if j.kill != noKill {
		text += fmt.Sprintf(", rank %d killed %v of step %d", j.victim, j.kill, killStep)
	}
	if j.resize != 0 {
		text += fmt.Sprintf(", resized to %d after step %d", j.resize, resizeStep)
	}
	return text
}

// A measurement identifies a scalar result of training.
type measurement struct {
	what string
	step int
}

// The kinds of measurements.
const (
	stepLoss       = "the loss"
	gradientNorm   = "the gradient norm"
	validationLoss = "the validation loss"
	currentScore   = "the score of the current weights"
	finalScore     = "the final score"
	bestLoss       = "the best validation loss"
)

// An appliedStep records that Train applied a step on a rank.
type appliedStep struct {
	step, rank, size int
	generation       uint64
}

// A featureRun is a running or finished featureJob, with the observations of all of its ranks.
type featureRun struct {
	featureJob
	job      seattest.Job
	killOnce sync.Once

	mu      sync.Mutex
	killed  bool
	values  map[measurement][]float64 // from every rank and generation that saw the value
	applied []appliedStep
	weights map[string][]float32 // from Session.Trained
}

// run runs the job. It resumes from and saves to the directory dir, unless dir is "". A job that is resized must
// run in a synctest bubble.
func (j featureJob) run(dir string) (*featureRun, error) {
	r := &featureRun{featureJob: j, values: map[measurement][]float64{}}
	r.job = seattest.Job{
		Ranks: j.ranks, Main: r.main, Heard: r.heard,
		Saves: control.Checkpointing{Dir: dir, Resume: dir != ""}, Guards: control.Guards{VerifyEvery: 2},
	}
	return r, r.job.Run()
}

func (r *featureRun) main(ctx context.Context) error {
	c := r.features.config()
	net, err := c.net()
	if err != nil {
		return err
	}
	if c.Model, err = model.Of(net); err != nil {
		return err
	}
	// Epsilon is about as large as a clipped gradient. The update therefore doesn't amplify rounding errors, and it
	// shows a gradient that has the wrong scale.
	c.Optimizer = &optimizer.AdamW{Epsilon: 1e-2}
	if c.muon {
		// Likewise, this Epsilon is above the norm of a matrix's momentum, and each iteration amplifies errors 3.4 times.
		c.Optimizer = &optimizer.Muon{Epsilon: featureClipNorm, Steps: 2, AdjustRate: optimizer.Original, AdamW: optimizer.AdamW{Epsilon: 1e-2}}
	}
	c.Rate = func(step, _ int) float64 {
		r.killAt(killInUpdate, step+1)
		return 0.05 / (1 + 0.1*float64(step))
	}
	at, _ := seat.Of(ctx)
	at.CUDADriver = r.driver
	return worker.Run(seat.With(ctx, at), &c.State, r.train)
}

func (r *featureRun) train(_ context.Context, s *worker.Session) error {
	if r.evaluateFirst {
		if err := r.evaluate(s, currentScore); err != nil {
			return err
		}
	}
	sampler := worker.Sampler{Data: featureData, Batch: featureBatch, Epochs: r.epochs, Seed: 3}
	if r.kill == killInForward { // the samples must be read during the step, not prefetched
		sampler.Data, sampler.Samples = nil, featureData.Len()
	}
	for step := range s.Steps(sampler) {
		if err := r.step(s, step); err != nil {
			return err
		}
	}
	if err := r.evaluate(s, finalScore); err != nil {
		return err
	}
	if loss, ok := s.Validated()[worker.ValidationLoss]; ok {
		r.record(bestLoss, s.StepsDone(), loss)
	}
	if s.Rank() == 0 {
		r.recordWeights(s)
	}
	return s.Err()
}

func (r *featureRun) step(s *worker.Session, step worker.Step) error {
	number := step.Number + 1
	if r.resize != 0 && number == resizeStep && !step.Again {
		if s.Rank() == 0 {
			r.job.Resize(r.resize)
		}
		<-time.After(time.Millisecond) // simulated time, which passes once all ranks know of the resize
	}
	var read []worker.Row
	if r.kill == killInForward {
		read = append(read, func(sample int, inputs ...[]float32) error {
			r.killAt(killInForward, number)
			return featureData.Row(sample, inputs...)
		})
	}
	loss, err := s.Train(step, read...)
	if err != nil {
		return err
	}
	if (s.Device() == "cpu") != (r.driver == "") {
		return fmt.Errorf("rank %d has trained on %s", s.Rank(), s.Device())
	}
	r.record(stepLoss, number, loss)
	if loss, ok := s.Validated()[worker.ValidationLoss]; ok {
		r.record(validationLoss, number, loss)
	}
	if !step.Again {
		r.mu.Lock()
		r.applied = append(r.applied, appliedStep{number, s.Rank(), s.Size(), s.Generation()})
		r.mu.Unlock()
	}
	if r.evaluateSteps {
		return r.evaluate(s, currentScore)
	}
	return nil
}

func (r *featureRun) evaluate(s *worker.Session, what string) error {
	const data = tokenData(11)
	score, err := s.Evaluate(data.Len(), data.Row, func(sample int, output []float32) float64 {
		return float64(output[(len(output)-1)*sample/(data.Len()-1)])
	})
	if err == nil {
		r.record(what, s.StepsDone(), score)
	}
	return err
}

func (r *featureRun) heard(_ *seattest.Job, report control.Report) {
	if report.GradNorm != 0 { // a step that is completed during recovery may be reported without its norm
		r.record(gradientNorm, report.Step, report.GradNorm)
	}
	r.killAt(killAtReport, report.Step)
}

// killAt kills the victim if the job has reached the chosen moment for the first time.
func (r *featureRun) killAt(moment killMoment, step int) {
	if moment != r.kill || step != killStep {
		return
	}
	r.killOnce.Do(func() {
		r.job.Kill(r.victim)
		r.killed = true
	})
}

func (r *featureRun) record(what string, step int, value float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := measurement{what, step}
	r.values[m] = append(r.values[m], value)
}

func (r *featureRun) recordWeights(s *worker.Session) {
	weights := map[string][]float32{}
	for _, tensor := range s.Trained() {
		weights[tensor.Name] = slices.Clone(kernels.As[float32](tensor.Data))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.weights = weights
}
