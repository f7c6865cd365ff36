package worker

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A training function restarts from its first line in every generation, but the code between steps still takes
// effect only once:
//
//	for step := range s.Steps(sampler) {
//		loss, err := s.Train(step)   // the step is applied, then a rank is lost:
//		s.Evaluate(…)                // the next generation begins with the rest of this body
//	}
//	s.Evaluate(…)                        // after a loop that an earlier generation has left behind,
//	s.Log(…)                             // scores are remembered, and nothing is logged or saved again

// lastStepInfo describes the last applied step, for use by the next generation.
type lastStepInfo struct {
	stage  protocol.Stage
	led    bool // this rank has been rank 0 since that step, so it did the once-per-job work
	epoch  int
	weight int
	loss   float64
}

// again returns the last applied step, and reports whether Steps must yield it once more. That is the case if the
// step belongs to the current loop, and a failure or a stop interrupted its loop body in an earlier generation.
func (s *Session) again(total int) (step Step, ok bool) {
	ok = s.at.RepeatsStep(s.st.step, s.st.position.Series.Step, total)
	return Step{Number: s.st.step - 1, Epoch: s.st.after.epoch, Weight: s.st.after.weight, Samples: s.repeated, Again: true}, ok
}

// moveOn records that the program is about to begin another step, and so has finished the code that follows the
// last applied step. It does nothing if the loop has reached its total number of steps or stopped early, or if
// Steps must first repeat the last step's interrupted loop body.
func (s *Session) moveOn(total int) {
	if _, again := s.again(total); !again && s.st.step < total && !s.st.record.stoppedEarly() {
		s.st.after.stage = protocol.NextStep
	}
}

// completed records the end of one iteration of the loop over Steps. If the job is being resized, the session ends
// here, so that no rank leaves in the middle of a loop body.
func (s *Session) completed() {
	if s.err != nil {
		return
	}
	s.st.after.stage = protocol.AfterBody
	_ = s.leaveIfDue() // the loop checks s.err
}

// A score is a result of Evaluate between two loops over Steps.
type score struct {
	Series int    `json:"series,omitempty"` // series number of the preceding loop
	Epochs int    `json:"epochs"`           // number of epochs of that loop
	Call   int    `json:"call"`             // index of the call since that loop
	Value  string `json:"value"`            // a string, because it may be NaN
}

// mostScores limits the number of Evaluate results that are kept for when the training function is restarted after
// a failure or a resize. The oldest are dropped.
const mostScores = 1000

// remember stores the result of an Evaluate call, so that a later generation that repeats the call gets the same
// result. call counts the calls since the last loop over Steps.
func (s *Session) remember(call int, value float64) {
	if s.at.Epochs == 0 {
		return
	}
	now := score{s.at.Series, s.at.Epochs, call, strconv.FormatFloat(value, 'g', -1, 64)}
	s.st.scores = slices.DeleteFunc(s.st.scores, func(o score) bool { return o.Series == now.Series && o.Epochs == now.Epochs && o.Call == now.Call })
	s.st.scores = append(s.st.scores, now)
	s.st.scores = s.st.scores[max(0, len(s.st.scores)-mostScores):]
}

// recall returns the result that the same Evaluate call had before the training function was restarted, if any rank
// has it. It is collective.
func (s *Session) recall(call int) (value float64, known bool, err error) {
	at := slices.IndexFunc(s.st.scores, func(o score) bool { return o.Series == s.at.Series && o.Epochs == s.at.Epochs && o.Call == call })
	if at < 0 && s.Replaying() { // the job resumed with different Epochs for a finished loop
		for i, o := range s.st.scores {
			if o.Series == s.at.Series && o.Call == call {
				at = i
			}
		}
	}
	own := []int64{0, math.MinInt64}
	if at >= 0 {
		value, _ = strconv.ParseFloat(s.st.scores[at].Value, 64) // cannot fail, because remember formatted the value
		own = []int64{1, int64(math.Float64bits(value))}
	}
	s.p.doing.Set(steptime.Waits)
	defer s.p.doing.Set(steptime.Works)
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

// Keys in a checkpoint's metadata for the last applied step (lastStepInfo) and for the stored results of Evaluate.
const (
	aftermathKey = "after_step"
	scoresKey    = "scores"
)

// aftermathNote is the form in which a checkpoint's manifest stores the last step's loss, its batch size, and
// whether its loop body finished.
type aftermathNote struct {
	Completed bool   `json:"completed"` // the loop body has finished
	Weight    int    `json:"weight"`
	Loss      string `json:"loss"`
}

func (st *State) noteAftermath(m checkpoint.Meta) {
	a := st.after
	text, _ := json.Marshal(aftermathNote{a.stage != protocol.InBody, a.weight, strconv.FormatFloat(a.loss, 'g', -1, 64)}) // cannot fail
	m.Extra[aftermathKey] = string(text)
	if len(st.scores) > 0 {
		text, _ = json.Marshal(st.scores) // cannot fail
		m.Extra[scoresKey] = string(text)
	}
}

// restoreAftermath loads the last step's loss and loop progress, and the stored Evaluate results, from a
// checkpoint's metadata (see noteAftermath). For checkpoints without them, the loop body counts as finished.
func (st *State) restoreAftermath(m checkpoint.Meta) error {
	st.after, st.scores = lastStepInfo{stage: protocol.AfterBody, epoch: m.Epoch}, nil
	text, ok := m.Extra[aftermathKey]
	if !ok {
		return nil
	}
	var note aftermathNote
	if err := json.Unmarshal([]byte(text), &note); err != nil {
		return err
	}
	if !note.Completed {
		st.after.stage = protocol.InBody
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
