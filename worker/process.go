package worker

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/flight"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/linkmon"
	"github.com/gorun-ml/gorun/worker/internal/rankgpu"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// process holds the state of a rank's process that persists across generations.
type process struct {
	name     string // job name
	job      seat.Job
	fabric   transport.Fabric
	self     rendezvous.Member
	mark     string // unique job ID
	saves    control.Checkpointing
	lookup   func(name string) (string, bool) // reads environment variables, for object stores
	guards   control.Guards
	network  Network        // from the environment, overridden by the program
	elastic  bool           // a lost rank may be replaced
	fixed    bool           // the program currently depends on its set of ranks
	stall    time.Duration  // time without a heartbeat before this rank counts as stalled; 0 for never
	patience time.Duration  // how long the job may wait for ranks or hosts
	grace    time.Duration  // time to exit after a stop request; 0 without a launcher
	quiet    bool           // the launcher prints this process's errors
	profile  bool           // time the model's operators
	scale    bool           // --scale-batch is set
	flight   string         // directory for flight records; "" for none
	buckets  *gradsync.Pool // allocates bucket memory
	cache    string         // cache directory shared between jobs; "" for none
	cores    int            // cores shared by this host's ranks
	threads  threadLimits   // zero if this rank doesn't own its process
	share    bool           // derive GOMAXPROCS from the number of local ranks

	device      control.Device // the requested device
	assignment  rankgpu.Assignment
	whyCPU      string      // why the model was not given the GPU, or ""
	notedCopies bool        // the user knows that each step copies the weights
	unclaimed   bool        // this process will claim a GPU when it gets a rank
	gpu         *device.GPU // the model's GPU; nil on the CPU
	fallbacks   sync.Map    // the reasons that fallBackToCPU has reported

	algorithm string // from the environment; Network.Algorithm overrides it for one phase

	planning *planning  // nil unless started by gorun plan
	counts   rankCounts // at job start

	links linkmon.Monitor

	histograms steptime.HistogramPace
	holds      map[string]io.Closer // resources opened by Session.Hold

	stopOnce sync.Once
	stopped  chan struct{} // closed once the job was asked to stop
	save     atomic.Bool   // a checkpoint was requested and not yet taken
	at       atomic.Int64
	doing    steptime.Activity
	rank     atomic.Int64
	gen      atomic.Uint64 // the last committed generation that this process has joined
	saved    atomic.Pointer[control.Saved]

	// owner is this process's rank, and owners the number of ranks, in its last generation that was not an emergency
	// generation. They identify the parts of a private state.
	owner, owners int

	emergency emergency
	phases    phases
	next      rendezvous.Generation           // the newest known generation that this process has not joined
	member    uint64                          // the newest generation that this process was a member of; 0 for none
	shards    atomic.Pointer[[]control.Shard] // for heartbeats

	recorder flight.Recorder
	flying   atomic.Bool         // a flight record is being written
	archive  *checkpoint.Archive // archive and saver are nil until first needed
	saver    *checkpoint.Saver
	forked   string // the run that the job has forked into; "" if it hasn't
	told     bool   // skipped checkpoints were reported
	started  time.Time
	took     time.Time     // when the last checkpoint was taken
	ended    chan struct{} // closed by close
	joined   sync.WaitGroup
}

// start begins listening for commands from the launcher.
func (p *process) start() *process {
	p.rank.Store(-1)
	p.cores = cmp.Or(p.cores, usableCPUs())
	p.doing.Start()
	p.started = time.Now()
	p.took = p.started
	p.stopped, p.ended = make(chan struct{}), make(chan struct{})
	p.joined.Go(func() {
		for {
			select {
			case c, ok := <-p.job.Commands():
				if !ok {
					return
				}
				if c.Stop {
					p.stop()
				}
				if c.Checkpoint {
					p.save.Store(true)
				}
				if c.Stacks {
					p.warnFlight(flight.WriteStacks(p.flight, int(p.rank.Load())))
				}
				if c.Trace == p.self.ID && p.self.KeepRanks {
					trace()
				}
			case <-p.ended:
				return
			}
		}
	})
	if j, ok := p.job.(interface{ Pulse(control.Pulse) error }); ok {
		p.joined.Go(func() { p.heartbeat(control.PulseEvery(p.stall), j.Pulse) })
	}
	if c, ok := p.job.(*control.Client); ok {
		p.warnFlight(c.ServeFlight(func() *control.Flight { return p.recorder.Recent(int(p.at.Load())) }))
		p.joined.Go(func() { p.announceOrphaned(c) })
	}
	return p
}

// trace makes the Python script in this process print its stack. Linux delivers the signal to the main thread.
func trace() {
	if self, err := os.FindProcess(os.Getpid()); err == nil && runtime.GOOS == "linux" {
		_ = self.Signal(control.TraceSignal) // the launcher's warning still names the rank
	}
}

// stop ends training after the current step, and interrupts any waiting.
func (p *process) stop() { p.stopOnce.Do(func() { close(p.stopped) }) }

func (p *process) stopping() bool {
	select {
	case <-p.stopped:
		return true
	default:
		return false
	}
}

// fail reports this rank's failure to the job.
func (p *process) fail(ctx context.Context, err error) (status int) {
	kind, status := classify(err)
	detail := err.Error()
	if e := (*NonFiniteError)(nil); errors.As(err, &e) {
		detail = e.clause()
	}
	f := control.Failure{
		Member: p.self.ID, Rank: int(p.rank.Load()), Generation: p.gen.Load(),
		Kind: kind, Detail: detail, Step: int(p.at.Load()), Status: status, Blame: culprit(err),
		Final: errors.As(err, new(control.Raised)) || errors.Is(err, cuda.ErrMemory),
	}
	if e, ok := errors.AsType[paused](err); ok {
		f.Detail, f.Values, f.Setup = e.Error(), e.values, e.setup
	}
	if s := p.saved.Load(); s != nil {
		f.Saved, f.SavedRun = s.Path, s.Run
	}
	p.job.Fail(ctx, f) // best effort; the exit status reports it too
	return status
}

func (p *process) close(ctx context.Context) error {
	return errors.Join(p.rest(ctx), p.fabric.Close(), p.job.Close())
}

// rest stops the process's background goroutines, closes its checkpoint saver, and releases the resources that
// Session.Hold opened.
func (p *process) rest(ctx context.Context) error {
	close(p.ended)
	var err error
	if p.saver != nil {
		err = p.saver.Close(ctx)
	} else if p.archive != nil {
		p.archive.Close()
	}
	p.joined.Wait()
	return errors.Join(err, p.releaseHolds())
}

// heartbeat sends heartbeats until the process closes.
func (p *process) heartbeat(every time.Duration, tell func(control.Pulse) error) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			what, since := p.doing.Get()
			_ = tell(control.Pulse{
				Member: p.self.ID, Generation: p.gen.Load(), Doing: what, ForMS: steptime.Milliseconds(since),
				Step: int(p.at.Load()), Shards: p.shards.Load(),
			}) // on error, the next heartbeat is sent anyway
		case <-p.ended:
			return
		}
	}
}

// heldShards returns the parts of a partitioned state that this rank held when it last joined a generation, or nil
// if it has the full state.
func (p *process) heldShards() []control.Shard {
	if shards := p.shards.Load(); shards != nil {
		return *shards
	}
	return nil
}

// Hold returns a named per-process resource, such as a file cache. The first call with a name creates it by calling
// open. The resource persists across generations and is closed when Run returns. It is not part of the State.
func (s *Session) Hold(name string, open func() (io.Closer, error)) (io.Closer, error) {
	if c, ok := s.p.holds[name]; ok {
		return c, nil
	}
	c, err := open()
	if err != nil {
		return nil, err
	}
	if s.p.holds == nil {
		s.p.holds = map[string]io.Closer{}
	}
	s.p.holds[name] = c
	return c, nil
}

// releaseHolds closes all resources that Hold opened.
func (p *process) releaseHolds() (err error) {
	for _, c := range p.holds {
		err = errors.Join(err, c.Close())
	}
	p.holds = nil
	return err
}
