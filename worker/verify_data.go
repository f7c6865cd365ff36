package worker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/fingerprint"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

const dataCauses = "the usual causes are iteration over a Go map, an unseeded shuffle, and different files"

// dataNote is the key of a dataRecord in a checkpoint's notes.
const dataNote = "data_digests"

// A dataRecord is the fingerprint of the training data, as stored in checkpoints.
type dataRecord struct {
	Series  int    `json:"series"`
	Loop    int    `json:"loop"`    // counts the program's loops over Steps, from 1
	Digests []byte `json:"digests"` // a fingerprint

	resumed bool // the record is from a checkpoint, and has not been compared yet
}

// store adds r to a checkpoint's metadata (notes). A nil record adds nothing.
func (r *dataRecord) store(notes map[string]string) {
	if r != nil {
		text, _ := json.Marshal(r) // numbers and bytes cannot fail
		notes[dataNote] = string(text)
	}
}

// restoreData loads the dataRecord from a checkpoint's notes, if there is one. A process that has already trained
// keeps its own record.
func (st *State) restoreData(notes map[string]string) error {
	text, ok := notes[dataNote]
	if !ok || st.data != nil && !st.data.resumed {
		return nil
	}
	st.data = &dataRecord{resumed: true}
	return json.Unmarshal([]byte(text), st.data)
}

// A dataChecker compares the data of one loop between ranks, and with a checkpoint.
type dataChecker struct {
	*rankGroup
	p    *process
	st   *State
	feed *input.Feed
	at   protocol.Position
}

// check rejects a job whose ranks read different data, or whose data differs from that of the checkpoint it
// resumes from. read is the reader passed to Train, or nil to use the sampler's Data. It is collective.
//
// It runs in the first step of each loop in each generation, before that step is applied. The step reads its own
// samples first, so that a reader that iterates over a preloaded batch is not disturbed.
func (c *dataChecker) check(step Step, read Row) error {
	inputs := len(c.feed.Names())
	if c.st.SkipDataCheck || c.p.guards.VerifyEvery == 0 || inputs == 0 || c.size == 1 && c.p.saves.Dir == "" {
		c.st.data = nil
		return nil
	}
	if err := c.compareSettings(); err != nil {
		return err
	}
	fixed := read == nil
	if fixed {
		read = c.st.batches.Data.Row
	}
	train := c.probe(read, c.st.shares.Samples)
	if !fixed {
		train.ForgetDefaults(step.Samples)
	}
	if err := c.compareRanks(train, read, "training"); err != nil {
		return err
	}
	if r := c.st.record; r != nil && c.size > 1 {
		if err := c.compareRanks(c.probe(r.Data.Row, r.Data.Len()), r.Data.Row, "validation"); err != nil {
			return err
		}
	}
	if c.p.saves.Dir == "" {
		return nil
	}
	if err := c.compareCheckpoint(train, read, fixed); err != nil {
		return err
	}
	c.st.data = &dataRecord{Series: c.at.Series, Loop: c.at.Loops, Digests: kernels.Of([]float32(train.Fingerprint())).Bytes}
	return nil
}

// probe computes this rank's fingerprint of a data set.
func (c *dataChecker) probe(read Row, samples int) *fingerprint.Prober {
	p := fingerprint.NewProber(samples, c.feed.Widths())
	p.ReadAll(read, func() { c.doing.Set(steptime.Works) })
	return p
}

// compareSettings returns an error unless all ranks have the same number of training and validation
// samples. It warns if their samplers have different seeds. It is collective.
func (c *dataChecker) compareSettings() error {
	const training, validation, seed = 0, 1, 2
	own := []int64{training: int64(c.st.shares.Samples), seed: int64(c.st.shares.Seed)}
	if r := c.st.record; r != nil {
		own[validation] = int64(r.Data.Len())
	}
	all, err := gatherAll(c.rankGroup, own)
	if err != nil {
		return err
	}
	for _, x := range compare(all, c.size) {
		a, b := x.groups[0][0], x.groups[1][0]
		if x.tensor == seed {
			c.log("warning: ranks %d and %d have different values of Sampler.Seed, "+
				"so an epoch repeats some samples and misses others", a, b)
			continue
		}
		set := [...]string{training: "training", validation: "validation"}[x.tensor]
		return differentData(b, fmt.Sprintf("rank %d has %d %s samples and rank %d has %d; check that they have the same files",
			a, all[a*len(own)+x.tensor], set, b, all[b*len(own)+x.tensor]))
	}
	return nil
}

func differentData(rank int, detail string) error {
	err := fmt.Errorf("ranks read different data: %s (if this is intended, set State.SkipDataCheck)", detail)
	return BadInput(disagreement{rank, err})
}

// compareRanks returns an error if the ranks' fingerprints differ. It is collective.
func (c *dataChecker) compareRanks(p *fingerprint.Prober, read Row, set string) error {
	d, err := c.confirmedDifference(p, read, func(all []fingerprint.Fingerprint) []fingerprint.Fingerprint { return all })
	if d == nil {
		return err
	}
	odd := d.Others[0]
	if len(d.Others) > c.size/2 {
		odd = d.Reference
	}
	return differentData(odd, fmt.Sprintf("input %s of %s sample %d differs between rank %d and %s; %s",
		c.feed.Names()[d.Input], set, p.Sample(d.Probe), d.Reference, listRanks(d.Others), dataCauses))
}

// confirmedDifference gathers the ranks' data fingerprints and looks for a difference. The function pick receives
// the gathered fingerprints, and returns the list to compare. A difference is returned only if it persists after
// the sample has been read again. It is collective.
func (c *dataChecker) confirmedDifference(p *fingerprint.Prober, read Row,
	pick func(ranks []fingerprint.Fingerprint) []fingerprint.Fingerprint,
) (*fingerprint.Difference, error) {
	var suspected *fingerprint.Difference
	for { // each round either confirms a difference or removes it
		flat, err := gatherAll(c.rankGroup, []float32(p.Fingerprint()))
		if err != nil {
			return nil, err
		}
		d := fingerprint.Compare(pick(slices.Collect(slices.Chunk(fingerprint.Fingerprint(flat), len(p.Fingerprint())))), p.Inputs())
		if d == nil || suspected != nil && d.Probe == suspected.Probe && d.Input == suspected.Input {
			return d, nil
		}
		suspected = d
		p.Confirm(read, d)
	}
}

// compareCheckpoint compares the training data with the fingerprint in the checkpoint that the job has just resumed
// from, if any. It is collective.
//
// The argument fixed is true if the samples come from Sampler.Data. A difference is an error only in that case, and
// only in the loop over Steps that saved the checkpoint. Otherwise it is a warning, because a reader that is passed
// to Train may depend on the step, and a different loop may use different data.
func (c *dataChecker) compareCheckpoint(p *fingerprint.Prober, read Row, fixed bool) error {
	saved := make(fingerprint.Fingerprint, len(p.Fingerprint()))
	loop := int64(0)
	if r := c.st.data; r != nil && r.resumed && r.Series == c.at.Series && len(r.Digests) == 4*len(saved) {
		copy(kernels.Of([]float32(saved)).Bytes, r.Digests)
		loop = int64(r.Loop)
	}
	loops, err := gatherAll(c.rankGroup, []int64{loop})
	holder := slices.IndexFunc(loops, func(n int64) bool { return n > 0 }) // only one rank reads a checkpoint
	if err != nil || holder < 0 {
		return err
	}
	if err := c.comm.Broadcast(kernels.Of([]float32(saved)), holder); err != nil {
		return err
	}
	d, err := c.confirmedDifference(p, read, func(ranks []fingerprint.Fingerprint) []fingerprint.Fingerprint { return append(ranks, saved) })
	if d == nil {
		return err
	}
	detail := fmt.Sprintf("input %s of training sample %d is not what it was before the checkpoint of step %d; %s",
		c.feed.Names()[d.Input], p.Sample(d.Probe), c.p.jobStep(c.st), dataCauses)
	if !fixed || loops[holder] != int64(c.at.Loops) {
		c.log("warning: %s (ignore this if the samples are meant to change)", detail)
		return nil
	}
	return BadInput(disagreement{holder, fmt.Errorf("%s (if the change is intended, resume once with --verify-every 0)", detail)})
}

// listRanks formats a list of ranks for a message. It shortens a long list to the first few ranks.
func listRanks(ranks []int) string {
	const most = 4
	var names []string
	for _, rank := range ranks[:min(len(ranks), most)] {
		names = append(names, strconv.Itoa(rank))
	}
	switch {
	case len(ranks) == 1:
		return "rank " + names[0]
	case len(ranks) > most:
		return fmt.Sprintf("ranks %s and %d more", strings.Join(names, ", "), len(ranks)-most)
	}
	return "ranks " + strings.Join(names, ", ")
}
