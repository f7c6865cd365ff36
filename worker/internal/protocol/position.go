package protocol

// A Stage is the point in the training loop that the program has reached since the last step was applied.
type Stage int64

// The stages, in the order in which a program passes them.
const (
	InBody    Stage = iota // in the part of the loop body that follows the step
	AfterBody              // after the loop body
	NextStep               // the next step was begun
	Overtaken              // only in Position.Resumes: this generation has applied a step
)

// A Place is the kind of code that a training function is running.
type Place int

// The values of Place.
const (
	BetweenLoops Place = iota
	InLoop
	InRepeatedStep // in the loop body of a step that an earlier generation has applied
)

// A Position says where a training function is, compared with where earlier generations got. The function starts
// from its first line in every generation. A Position depends on neither the batch size nor the number of ranks.
type Position struct {
	Place   Place
	Loops   int   // loops that have begun
	Series  int   // series of the last loop: consecutive loops over the same samples count their epochs together
	Epochs  int   // of the last loop, once it has ended; otherwise 0
	Calls   int   // evaluations since the last loop
	Past    bool  // an earlier generation has completed this code, so its effects must not be repeated
	Resumes Stage // where earlier generations stopped
	Next    Next  // what follows the last step, once its loop body has finished
	Left    bool  // all ranks have ended the generation after the same step, for a resize
}

// EnterLoop records that the program has reached a loop.
func (p *Position) EnterLoop() {
	p.Place = InLoop
	p.Loops++
}

// BeginTraining records that the current loop belongs to the series that the job is in.
func (p *Position) BeginTraining() { p.Past, p.Epochs = false, 0 }

// SkipLoop records the end of a loop whose series the job has already left.
func (p *Position) SkipLoop(epochs int) { p.Past, p.Epochs, p.Calls = true, epochs, 0 }

// RepeatsStep reports whether a loop must first finish the interrupted body of the last applied step. The job has
// applied done steps, and the loop covers the steps in (first, last].
func (p *Position) RepeatsStep(done, first, last int) bool {
	return p.Resumes == InBody && first < done && done <= last
}

// FinishLoop records the end of a loop whose final step is last, when the job has applied done steps. If the job has
// applied or begun a later step, the code after the loop has run before.
func (p *Position) FinishLoop(epochs, done, last int) {
	p.Past = last < done || last == done && done > 0 && p.Resumes == NextStep
	p.Epochs, p.Calls = epochs, 0
}
