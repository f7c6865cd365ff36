package protocol

// A Step describes the step that is ending. It must be the same on all ranks.
type Step struct {
	Generation      uint64
	Number          int  // from 1
	CheckpointEvery int  // interval in steps; 0 for none
	NoSnapshot      bool // some rank could neither save the state after this step nor resume from it
	AtLimit         bool // the job may not train another step
}

// Actions lists what all ranks do with a step, in order. Every step is reported, between Save and Next.
type Actions struct {
	Repair bool // the ranks' states differ
	Apply  bool // the loss and all gradients are finite; otherwise the --on-nan policy applies
	Save   Save // for Checkpoints.Advance; zero if Next is Stop or Pause, which save a blocking checkpoint instead
	Next   Next
}

// Next is what follows a step.
type Next int

// The values of Next, from the lowest priority to the highest.
const (
	Continue     Next = iota
	MeasureLinks      // and start a new generation if a link has changed speed
	Resize            // leave for the planned generation
	Pause             // save and end the job, because it has reached its limit
	Stop              // save and end the job, because it was asked to
)

// Decide interprets the control vector of a step, after it was reduced over all ranks. A resize or a link measurement
// that has to wait is not remembered, because the ranks vote for it again in the next step.
func Decide(all Vector, step Step) Actions {
	do := Actions{Repair: all[Hash] != ^all[Inverse], Apply: all[NonFinite] == 0 && all[Overflow] == 0}
	switch {
	case all[stop] != 0:
		do.Next = Stop
		return do
	case step.AtLimit:
		do.Next = Pause
		return do
	case step.NoSnapshot: // a new generation would lose this step
	case all[generation] > int64(step.Generation):
		do.Next = Resize
	case all[links] == linksDue:
		do.Next = MeasureLinks
	}
	do.Save = Save{
		Requested: all[checkpoint] != 0, Scheduled: step.CheckpointEvery > 0 && step.Number%step.CheckpointEvery == 0,
		Idle: all[writer] == 0, Writer: int(all[writer]) - 1, Snapshot: !step.NoSnapshot,
	}
	return do
}
