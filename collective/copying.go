package collective

import (
	"math"
	"math/bits"
	"time"

	"github.com/gorun-ml/gorun/kernels"
)

// A copyTuner decides how a rank copies data that other ranks will read: with ordinary stores, or with non-temporal
// stores that bypass the cache. Which is faster depends on the CPU, the size, and the cores that the ranks run on.
// Cores that share a cache read each other's data twice as fast as main memory, and other cores read it half as
// fast.
//
// The tuner therefore times both methods for each operation kind and size. It repeats the trial periodically,
// because the OS migrates processes. All ranks try the same method at the same time, since the reader pays for the
// writer's choice. Each rank then decides independently, which does not affect the results.
type copyTuner struct {
	trials [stagings][bits.UintSize]trial

	past  bool   // the current operation bypasses the cache
	trial *trial // trial of the current operation; nil if it is not being timed
	bytes int
	since time.Time     // when timing last started or resumed
	took  time.Duration // elapsed time, excluding waits
}

// staging identifies a kind of operation that copies private vectors through staging buffers in shared memory.
type staging int

const (
	swapped staging = iota
	scattered
	scatteredParts
	gathered
	spread
	stagings
)

// A trial holds the measured speed of cached and of non-temporal copies, for one operation kind and size class.
type trial struct {
	begun int
	least [2]float64 // best seconds per byte, with cached and with non-temporal stores
}

const (
	tries       = 4   // timed operations per copy method in one trial
	trialPeriod = 256 // operations between the starts of two trials
)

// next returns how the next operation should copy. The result past selects non-temporal stores, which bypass the
// cache. The result trying means that the operation should be timed.
func (t *trial) next() (past, trying bool) {
	turn := t.begun % trialPeriod
	t.begun++
	if turn == 0 {
		t.least = [2]float64{math.Inf(1), math.Inf(1)}
	}
	if turn < 2*tries {
		return turn%2 == 1, true
	}
	return t.least[1] < t.least[0], false
}

// add records the seconds per byte of a timed operation. past is true if the operation used non-temporal stores.
func (t *trial) add(past bool, perByte float64) {
	way := &t.least[0]
	if past {
		way = &t.least[1]
	}
	*way = min(*way, perByte)
}

// begin selects the copy method for an operation on vectors of the given size, and starts the timer if the
// operation is part of a trial.
func (c *copyTuner) begin(kind staging, bytes int) {
	t := &c.trials[kind][bits.Len(uint(bytes))]
	past, trying := t.next()
	c.past, c.trial = past, nil
	if trying {
		c.trial, c.bytes, c.took, c.since = t, bytes, 0, time.Now()
	}
}

// pause stops the timer while the rank waits for its peers. resume restarts it.
func (c *copyTuner) pause() {
	if c.trial != nil {
		c.took += time.Since(c.since)
	}
}

func (c *copyTuner) resume() {
	if c.trial != nil {
		c.since = time.Now()
	}
}

// end finishes the operation and records its time if it was part of a trial.
func (c *copyTuner) end() {
	if c.trial != nil {
		c.pause()
		c.trial.add(c.past, c.took.Seconds()/float64(max(c.bytes, 1)))
		c.trial = nil
	}
}

// put copies src to dst, which other ranks will read. It uses ordinary or non-temporal stores, as chosen by
// copyTuner.begin.
func (c *copyTuner) put(dst, src []byte) {
	if c.past {
		kernels.Stream(dst, src)
	} else {
		copy(dst, src)
	}
}
