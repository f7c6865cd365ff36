package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/internal/pipeline"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// rankCounts holds the number of ranks in the job and on this host.
type rankCounts struct{ ranks, here int }

// checkState rejects a state that does not fit in host memory for all local ranks, before it is allocated. With
// a GPU, only a sharded state needs host memory for all of its tensors and gradients.
func (p *process) checkState(st *State) error {
	if st.all != nil || p.device.WantsGPU() && !st.sharded() {
		return nil
	}
	return p.counts.check(st, nil, p.device.WantsGPU(), int64(ram.Total()))
}

// A compiler compiles the model for a batch size, within the host's memory.
type compiler struct {
	*rankGroup
	p        *process
	st       *State
	parallel *parallelism
	budget   budget // for a model with a frozen base
}

// checkSteps rejects batches whose activations do not fit in host memory together with the state. It skips ranks on
// a GPU and models with a memory budget, which are checked elsewhere.
func (c *compiler) checkSteps(p Sampler) error {
	if c.p.gpu != nil || c.budget.host > 0 {
		return nil
	}
	return rankCounts{c.size, c.localRanks()}.check(c.st, &p, false, int64(ram.Total()))
}

// check returns an error with advice if this host's ranks need more memory than the host has, even by the lower bound
// of sizing.Needs. The last argument is the host's memory in bytes. The advice assumes that all hosts are like this
// one. If the sampler is nil, check assumes micro-batches of one row. It returns nil if the model cannot report its
// sizes (see describer).
func (at rankCounts) check(st *State, p *Sampler, onGPU bool, host int64) error {
	if _, describes := st.Model.(describer); !describes || st.Optimizer == nil || host == 0 {
		return nil
	}
	here, batches := max(at.here, 1), Sampler{Batch: 1}
	if p != nil {
		batches = *p
	}
	c := sizing.Cluster{Links: topology.TenGigabit()}
	for ranks := range slices.Chunk(make([]struct{}, min(max(at.ranks, here), sizing.MostRanks)), here) {
		c.Hosts = append(c.Hosts, sizing.Host{Ranks: len(ranks), Cores: len(ranks), Memory: host})
	}
	d, err := st.description(sizing.Request{Ranks: 1, OnHost: 1}, batches)
	if err != nil || at.ranks > sizing.MostRanks {
		return nil // training reports what is wrong with the model
	}
	d.OnGPU = onGPU
	needs, least, known := sizing.Needs(d, c)
	if !known || least <= host {
		return nil
	}
	if p == nil {
		batches.Batch = c.Request().Ranks // so that replicas have work to share
	}
	if d, err = st.description(c.Request(), batches); err != nil {
		return err
	}
	d.OnGPU = onGPU
	plan, err := sizing.Decide(d, c)
	if err != nil {
		return err
	}
	for i := 0; p == nil && i < len(plan.Options); i++ {
		plan.Options[i].Accumulate = 0 // omit this advice, because it depends on the batch size
	}
	room := host / int64(here)
	return BadInput(fmt.Errorf("a rank needs %v, and this host has %v for each: %s; gorun plan compares divisions", needs, ram.Bytes(room), plan.Advice()))
}

// A RoomError reports that a step needs more memory than is available. Needs is in bytes.
type RoomError struct{ Needs int64 }

func (e *RoomError) Error() string {
	return fmt.Sprintf("a step needs %v, which exceeds the available memory", ram.Bytes(e.Needs))
}

// checkMemoryBudget returns an error if the training state of all local ranks would not fit in host memory. It runs
// before the ranks allocate that state, and tells the model how much memory remains for a step. It applies only to
// a model with frozen weights (see HasFrozenBase). It skips a model-parallel model, which is not partitioned yet at
// this point; checkState and checkSteps cover that case.
func (c *compiler) checkMemoryBudget() error {
	m, ok := c.st.Model.(HasFrozenBase)
	if !ok || c.st.coordinates() > 1 || !m.Within(0) {
		return nil
	}
	frozen, _ := m.Base()
	own := bytesIn(c.st.all) + bytesIn(aliasing.Params(m)) // parameters count twice, for their gradients
	b := budget{host: int64(ram.Total()), ranks: c.localRanks(), shared: bytesIn(frozen), own: own}
	for _, t := range c.st.all {
		if n := int64(len(t.Data.Bytes)); c.st.host.Shares(tensor.Tensor(t)) {
			b.shared, b.own = b.shared+n, b.own-n
		}
	}
	if b.host == 0 {
		return nil
	}
	c.budget = b
	m.Within(b.room())
	return BadInput(b.check())
}

// compile compiles the model for the given number of rows.
func (c *compiler) compile(rows int) error {
	err := c.st.Model.Compile(rows)
	if short := (*RoomError)(nil); errors.As(err, &short) {
		return BadInput(c.budget.refuse(short.Needs, rows, c.st.microBatches))
	}
	if err != nil {
		return fmt.Errorf("compiling the model for %d rows: %w", rows, err)
	}
	return nil
}

// A budget holds a host's total memory and the memory that its ranks need for weights, gradients and optimizer
// state, in bytes.
type budget struct {
	host        int64
	ranks       int
	shared, own int64 // per host and per rank
}

// room returns the bytes that remain for one rank's training step after the host's weights, gradients and optimizer
// state. It is at least 1.
func (b budget) room() int64 { return max((b.host-b.shared)/int64(b.ranks)-b.own, 1) }

// check returns an error if the weights, gradients and optimizer state of the host's ranks alone exceed its memory.
func (b budget) check() error {
	needs := b.shared + int64(b.ranks)*b.own
	if needs <= b.host {
		return nil
	}
	remedy := "train adapters (nn.LoRA), or freeze layers"
	if fit := (b.host - b.shared) / b.own; fit > 0 {
		remedy = fmt.Sprintf("run at most %d per host, or %s", fit, remedy)
	}
	return fmt.Errorf("weights, gradients and optimizer state need %v for each of %d ranks on this host, which has %v: %s",
		ram.Bytes(b.own), b.ranks, ram.Bytes(b.host-b.shared), remedy)
}

// refuse returns the error for a training step that needs more than the available memory. The argument step is the
// number of bytes that each rank needs for its batch of rows. The error suggests settings that would fit.
func (b budget) refuse(step int64, rows, accumulate int) error {
	remedy := "use shorter samples or fewer ranks per host, or train fewer weights"
	if fit := int(b.room() / (step/int64(rows) + 1)); fit > 0 {
		remedy = fmt.Sprintf("%d rows would fit: use a smaller batch, or set State.Accumulate = %d", fit, (rows*accumulate+fit-1)/fit)
	}
	return fmt.Errorf("steps of %d rows per rank need %v on this host, which has %v: %s",
		rows, ram.Bytes(b.shared+int64(b.ranks)*(b.own+step)), ram.Bytes(b.host), remedy)
}

func bytesIn(tensors []Tensor) (n int64) {
	for _, t := range tensors {
		n += int64(len(t.Data.Bytes))
	}
	return n
}

// describeChunks passes the description of each compiled model chunk (virtual pipeline stage) to this rank's
// pipeline stage. It does nothing without pipeline parallelism.
func (c *compiler) describeChunks() {
	if c.parallel.stage == nil {
		return
	}
	chunks := make([]pipeline.Chunk, c.st.role(c.parallel.Coordinate).Chunks)
	for i := range chunks {
		chunks[i] = pipeline.Chunk(c.st.Model.(PipelineModel).Chunk(i))
	}
	c.parallel.stage.SetChunks(chunks)
}
