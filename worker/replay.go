package worker

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// A training function starts from its first line in every generation, and what it does between
// steps is done once all the same:
//
//	for step := range s.Steps(sampler) {
//		loss, err := s.Train(step)   // the step is applied, then a rank is lost:
//		s.Evaluate(…)                // the next generation begins with the rest of this body
//	}
//	s.Evaluate(…)                        // after a loop that an earlier generation has left behind,
//	s.Log(…)                             // scores are remembered, and nothing is logged or saved again

// stage is how far the program has come since the last step was applied.
type stage int64

const (
	inBody    stage = iota // in the rest of the loop's body
	afterBody              // behind it
	nextStep               // the next step was begun
)

// aftermath is what the next generation has to know of the last step that was applied.
type aftermath struct {
	stage  stage
	led    bool // this rank was rank 0 since: what is done once for the job, it does
	epoch  int
	weight int
	loss   float64
}

func (a aftermath) words() []int64 {
	return []int64{int64(a.stage), int64(a.epoch), int64(a.weight), int64(math.Float64bits(a.loss))}
}

func aftermathFrom(w []int64) aftermath {
	return aftermath{stage: stage(w[0]), epoch: int(w[1]), weight: int(w[2]), loss: math.Float64frombits(uint64(w[3]))}
}

// agreedStage is the stage that all ranks resume from: that of the rank that was rank 0, which alone
// logs and saves. Where it is lost nobody knows, and the body is done again.
func agreedStage(all []syncStatus, step int) stage {
	for _, s := range all {
		if s.ready && s.step == step && s.after.led {
			return s.after.stage
		}
	}
	return inBody
}

// applied notes a step whose loop body is still to be completed.
func (s *Session) applied(step Step, loss float64) {
	s.st.after = aftermath{led: s.rank == 0, epoch: step.Epoch, weight: step.Weight, loss: loss}
	s.resumes = nextStep + 1
}

// again is the last step once more, where an earlier generation has not completed its body. The
// loop at hand must be the one that the step is of.
func (s *Session) again(total int) (step Step, ok bool) {
	ok = s.resumes == inBody && s.st.step > s.st.position.Series.Step && s.st.step <= total
	return Step{Number: s.st.step - 1, Epoch: s.st.after.epoch, Weight: s.st.after.weight, Samples: s.repeated, Again: true}, ok
}

// moveOn notes that the program has completed what follows the last step, where the loop at hand has
// further ones.
func (s *Session) moveOn(total int) {
	if _, again := s.again(total); !again && s.st.step < total && !s.st.record.exhausted() {
		s.st.after.stage = nextStep
	}
}

// completed notes that the program has come to the end of a loop's body. A planned generation
// begins there, so that no rank leaves in the midst of it.
func (s *Session) completed() {
	if s.err != nil {
		return
	}
	s.st.after.stage = afterBody
	if s.leaving {
		if err := s.shrinksTooFar(); err != nil {
			s.fail(err)
			return
		}
		s.abreast = true
		s.fail(errPlanned)
	}
	s.replan()
}

// leftLoop notes that a loop over Steps has ended, which has so many steps in all. What follows it
// is past if later steps are applied, or one was begun.
func (s *Session) leftLoop(epochs, total int) {
	s.past = total < s.st.step || total == s.st.step && s.st.step > 0 && s.resumes == nextStep
	s.loop, s.calls = epochs, 0
}

// score is what Evaluate has returned between two loops over Steps.
type score struct {
	Series int    `json:"series,omitempty"` // of the loop before
	Epochs int    `json:"epochs"`           // of that loop
	Call   int    `json:"call"`             // since that
	Value  string `json:"value"`            // which may be no number
}

// mostScores bounds what is remembered: the newest.
const mostScores = 1000

// remember keeps a score for generations to come.
func (s *Session) remember(call int, value float64) {
	if s.loop == 0 {
		return
	}
	now := score{s.series, s.loop, call, strconv.FormatFloat(value, 'g', -1, 64)}
	s.st.scores = slices.DeleteFunc(s.st.scores, func(o score) bool { return o.Series == now.Series && o.Epochs == now.Epochs && o.Call == now.Call })
	s.st.scores = append(s.st.scores, now)
	s.st.scores = s.st.scores[max(0, len(s.st.scores)-mostScores):]
}

// recall is the score of a past call, if any rank remembers it. It is collective.
func (s *Session) recall(call int) (value float64, known bool, err error) {
	at := slices.IndexFunc(s.st.scores, func(o score) bool { return o.Series == s.series && o.Epochs == s.loop && o.Call == call })
	if at < 0 && s.Replaying() { // the job has resumed with other epochs for a loop that is over
		for i, o := range s.st.scores {
			if o.Series == s.series && o.Call == call {
				at = i
			}
		}
	}
	own := []int64{0, math.MinInt64}
	if at >= 0 {
		value, _ = strconv.ParseFloat(s.st.scores[at].Value, 64) // as remember has written it
		own = []int64{1, int64(math.Float64bits(value))}
	}
	s.p.doing.set(waits)
	defer s.p.doing.set(works)
	if err := s.comm.AllReduce(kernels.Of(own), kernels.Max); err != nil {
		return 0, false, s.fail(err)
	}
	if own[0] == 0 {
		return 0, false, nil
	}
	value = math.Float64frombits(uint64(own[1]))
	s.remember(call, value)
	return value, true, nil
}

// Where a checkpoint has what a program did since its step, and scores before that.
const (
	aftermathKey = "after_step"
	scoresKey    = "scores"
)

// aftermathNote is an aftermath in a manifest.
type aftermathNote struct {
	Completed bool   `json:"completed"` // the loop's body
	Weight    int    `json:"weight"`
	Loss      string `json:"loss"`
}

func (st *State) noteAftermath(m checkpoint.Meta) {
	a := st.after
	text, _ := json.Marshal(aftermathNote{a.stage != inBody, a.weight, strconv.FormatFloat(a.loss, 'g', -1, 64)}) // words and numbers
	m.Extra[aftermathKey] = string(text)
	if len(st.scores) > 0 {
		text, _ = json.Marshal(st.scores) // the same
		m.Extra[scoresKey] = string(text)
	}
}

// restoreAftermath is for what noteAftermath has noted. Older checkpoints say nothing: their step's
// body is taken for completed.
func (st *State) restoreAftermath(m checkpoint.Meta) error {
	st.after, st.scores = aftermath{stage: afterBody, epoch: m.Epoch}, nil
	text, ok := m.Extra[aftermathKey]
	if !ok {
		return nil
	}
	var note aftermathNote
	if err := json.Unmarshal([]byte(text), &note); err != nil {
		return err
	}
	if !note.Completed {
		st.after.stage = inBody
	}
	st.after.weight = note.Weight
	var err error
	if st.after.loss, err = strconv.ParseFloat(note.Loss, 64); err != nil {
		return err
	}
	if text, ok := m.Extra[scoresKey]; ok {
		return json.Unmarshal([]byte(text), &st.scores)
	}
	return nil
}
