package protocol

// Save is what the ranks have agreed about background checkpoints in a step. The zero value changes nothing.
type Save struct {
	Requested bool // a rank has voted for a checkpoint
	Scheduled bool // the step number calls for one
	Snapshot  bool // the state after this step can be saved
	Idle      bool // no rank is writing
	Writer    int  // otherwise, a rank that is
}

// Checkpoints tracks background checkpoints, and is the same on all ranks. At most one is in progress:
//
//	step     t           t+1 … t+k              t+k+1
//	ranks    copy their  control vector: some   all are done: ranks exchange checksums,
//	         shards      are still writing      and rank 0 publishes
//
// A checkpoint that becomes due meanwhile is taken after the first step at which no rank is busy.
type Checkpoints struct {
	Open       bool // a checkpoint was taken and is not yet published
	Owed       bool // a checkpoint is due
	Publishing bool // rank 0 began to publish after this step's vote, so Save.Idle is outdated
}

// A CheckpointAction is the work on background checkpoints after a step.
type CheckpointAction int

// The results of Checkpoints.Advance.
const (
	Wait    CheckpointAction = iota
	Overrun                  // like Wait, but a checkpoint is skipped because Save.Writer is too slow
	Take                     // copy the state, set Open and clear Owed
	Publish                  // publish the open checkpoint and clear Open
)

// Advance records whether a checkpoint has become due, and returns what to do after this step.
func (c *Checkpoints) Advance(s Save) CheckpointAction {
	due, owed := s.Requested || s.Scheduled, c.Owed
	c.Owed = owed || due
	switch {
	case !s.Idle && due && owed:
		return Overrun
	case !s.Idle || c.Publishing:
		return Wait
	case c.Open:
		return Publish
	case c.Owed && s.Snapshot:
		return Take
	}
	return Wait
}
