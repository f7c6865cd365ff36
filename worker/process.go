package worker

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/seat"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/device"
)

// process is what outlives generations in one rank's process.
type process struct {
	name     string // the job's
	job      seat.Job
	fabric   transport.Fabric
	self     rendezvous.Member
	mark     string // what no other job is called
	saves    control.Checkpointing
	lookup   func(name string) (string, bool) // variables of the environment, for object stores
	guards   control.Guards
	network  Network        // from the environment, then with what the program says
	elastic  bool           // a lost rank may be replaced
	fixed    bool           // but not now: the program needs the ranks that it has
	stall    time.Duration  // without a sign of life, until this rank is taken for hung; 0: never
	patience time.Duration  // for which the job may wait for others to start, or for hosts to come
	grace    time.Duration  // in which the launcher wants this rank to end when it is asked to; 0 without one
	quiet    bool           // the launcher speaks for this process
	profile  bool           // the model takes the time of its operators
	scale    bool           // the batch grows with the world, whatever the program says
	flight   string         // folder for the last operations, "" for none
	buckets  *bucketPool    // where buckets come from
	device   control.Device // that this rank was asked to compute on
	driver   string         // the library of its driver, "" for the system's
	gpu      *device.GPU    // nil where it computes on the host's processor
	sharing  int            // ranks that have the same GPU
	cache    string         // folder for what is worth to be kept for other jobs, "" for none
	cores    int            // that the ranks of this host share
	share    bool           // GOMAXPROCS is to follow from what ranks this host has

	algorithm string // from the environment; Network.Algorithm overrides it for one phase

	planning *planning // nil where this process trains
	seating  seating   // as the launcher has begun the job

	fits   map[string]topology.Links // what communication costs, by hosts and transport
	before *fitted                   // what it was taken to cost in the last generation

	histograms histogramPace
	holds      map[string]io.Closer // for the program, by Session.Hold

	rates    linkRecords // of the links between hosts
	outdated bool        // a link has changed since costs were measured

	stopOnce sync.Once
	stopped  chan struct{} // closed once the job was asked to stop
	save     atomic.Bool   // asked for, not yet done
	at       atomic.Int64
	doing    activity
	rank     atomic.Int64
	gen      atomic.Uint64
	saved    atomic.Pointer[control.Saved]

	emergency emergency
	phases    phases
	next      rendezvous.Generation           // the newest generation that this process knows and has not joined
	member    uint64                          // the newest generation that it was in; 0 for none
	shards    atomic.Pointer[[]control.Shard] // for heartbeats

	recorder recorder
	flying   atomic.Bool         // a flight record is being written
	archive  *checkpoint.Archive // nil before it was needed, as is saver
	saver    *checkpoint.Saver
	forked   string        // the run that the job has forked into; "" if it hasn't
	told     bool          // that checkpoints were left out
	took     time.Time     // when the last checkpoint was taken
	ended    chan struct{} // closed by close
	joined   sync.WaitGroup
}

// start begins to listen to commands.
func (p *process) start() *process {
	p.rank.Store(-1)
	p.cores = cmp.Or(p.cores, usable())
	p.doing.began = time.Now()
	p.took = p.doing.began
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
					p.say(p.writeStacks())
				}
			case <-p.ended:
				return
			}
		}
	})
	if j, ok := p.job.(interface{ Pulse(control.Pulse) error }); ok {
		p.joined.Go(func() { p.pulse(control.PulseEvery(p.stall), j.Pulse) })
	}
	if c, ok := p.job.(*control.Client); ok {
		p.say(c.ServeFlight(p.flightNow))
	}
	return p
}

// stop has training end after the step under way, and ends what only waits.
func (p *process) stop() { p.stopOnce.Do(func() { close(p.stopped) }) }

func (p *process) stopping() bool {
	select {
	case <-p.stopped:
		return true
	default:
		return false
	}
}

// fail tells the job why this rank gives up.
func (p *process) fail(ctx context.Context, err error) (status int) {
	kind, status := classify(err)
	detail := err.Error()
	if e := (*NonFiniteError)(nil); errors.As(err, &e) {
		detail = e.clause()
	}
	f := control.Failure{
		Member: p.self.ID, Rank: int(p.rank.Load()), Generation: p.gen.Load(),
		Kind: kind, Detail: detail, Step: int(p.at.Load()), Status: status, Blame: culprit(err),
	}
	if e, ok := errors.AsType[paused](err); ok {
		f.Detail, f.Values, f.Setup = e.Error(), e.values, e.setup
	}
	if s := p.saved.Load(); s != nil {
		f.Saved, f.SavedRun = s.Path, s.Run
	}
	p.job.Fail(ctx, f) // the exit status says it too
	return status
}

func (p *process) close(ctx context.Context) error {
	return errors.Join(p.rest(ctx), p.fabric.Close(), p.job.Close())
}

// rest ends the process's goroutines.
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
