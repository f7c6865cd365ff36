package job

// mayBeGang reports whether the program is allowed to run without using the worker API. Its ranks are then a gang:
// they can only fail and restart together.
func (j *Job) mayBeGang() bool { return j.Gang || !j.Source }

func (j *Job) hasJoined() bool { return !j.joined.IsZero() }

// candidates returns the most recently started worker process of each slot, including processes that have exited.
func (j *Job) candidates() []*candidate {
	all := make([]*candidate, 0, len(j.slots))
	for i := range j.slots {
		if c := j.slots[i].current; c != nil {
			all = append(all, c)
		}
	}
	return all
}

// ranked reports whether worker process c has a rank in the current generation, or is planned to have one in the
// first generation. A spare has no rank.
func (j *Job) ranked(c *candidate) bool {
	if j.gen.ID == 0 {
		return c.slot < j.NP
	}
	if j.gen.Done {
		return c.done == j.gen.ID
	}
	return c.generation == j.gen.ID
}

// useless reports whether training has finished and worker process c had no rank in it. Its failure then doesn't
// affect the job's result.
func (j *Job) useless(c *candidate) bool { return j.phase == finishing && !j.ranked(c) }

// spare returns a registered worker process that has no rank and can replace a failed one, or nil.
func (j *Job) spare() *candidate {
	for _, c := range j.candidates() {
		if c.registered && !c.exited && c.failure == nil && !j.ranked(c) {
			return c
		}
	}
	return nil
}
