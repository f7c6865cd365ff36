package model_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/faulty"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
)

var faultSeeds = flag.Int("fault-seeds", 12, "number of random jobs in TestFeaturesWithRandomFaults")

// A frameFault strikes when a rank has sent a number of frames. The rank dies, or only loses its connections.
type frameFault struct {
	Rank, Frames int
	Dies         bool
}

// faultyFabric injects a new plan of faults in each generation.
type faultyFabric struct {
	transport.Fabric
	plan func(generation uint64, rank int) faulty.Plan
}

func (f faultyFabric) Mesh(ctx context.Context, generation uint64, rank int, peers []transport.Peer) (transport.Mesh, error) {
	return faulty.Wrap(f.Fabric, f.plan(generation, rank)).Mesh(ctx, generation, rank, peers)
}

// randomJob returns a job that has two copies of all state.
func randomJob(random *rand.Rand) featureJob {
	var names []string
	for _, choices := range [][]string{
		{"", "ShardOptimizer", "ShardParameters"},
		{"", "Split"},
		{"", "", "", "Stages", "Stages+Interleaved", "Stages+ZeroBubble"},
		{"", "Divided"},
		{"", "Sparse"},
		{"", "Average"},
		{"", "KeepBest"},
		{"", "Accumulate", "BatchNorm"},
		{"", "SecondCopy"},
		{"", "", "", "Recompute"},
		{"", "Muon"},
	} {
		if name := choices[random.IntN(len(choices))]; name != "" {
			names = append(names, name)
		}
	}
	j := featureJob{features: featureSet(strings.Join(names, "+")), epochs: 2}
	least := max(2*j.features.ranksPerReplica(), 3)
	if j.features.has("SecondCopy") {
		least = max(j.features.ranksPerReplica(), 2)
	}
	j.ranks = least + random.IntN(3)
	return j
}

// Each of the first generations ends at a random frame, often during recovery. A job that loses one rank must not
// roll back. The other jobs lose several ranks and are resized, so they have checkpoints.
func TestFeaturesWithRandomFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	for seed := range *faultSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			r := &featureRun{featureJob: randomJob(random), values: map[measurement][]float64{}}
			r.job = seattest.Job{Ranks: r.ranks, Heard: r.heard, Guards: control.Guards{VerifyEvery: 2}}
			severe, sharedMemory, faults := seed%3 == 0, random.IntN(2) == 0, make([]frameFault, 4)
			if severe {
				r.resize, r.job.Saves = r.features.ranksPerReplica()+random.IntN(r.ranks), control.Checkpointing{Dir: t.TempDir(), Every: 2}
			}
			for i := range faults {
				faults[i] = frameFault{random.IntN(r.ranks), 1 + random.IntN(32<<random.IntN(6)), severe && random.IntN(2) == 0}
			}
			faults[random.IntN(2)].Dies = true
			plan := func(generation uint64, rank int) faulty.Plan {
				p := faulty.Plan{Window: sharedMemory}
				if i := int(generation) - 1; i < len(faults) && faults[i].Rank == rank {
					p.ResetAfter, p.Made = uint64(faults[i].Frames), func() {
						if faults[i].Dies && r.job.Generation() == generation {
							r.job.Kill(rank)
						}
					}
				}
				return p
			}
			r.job.Main = func(ctx context.Context) error {
				at, _ := seat.Of(ctx)
				at.Fabric = faultyFabric{at.Fabric, plan}
				return r.main(seat.With(ctx, at))
			}
			want := referenceFor(t, r.featureJob)
			var err error
			synctest.Test(t, func(*testing.T) { err = r.job.Run() })
			if severe && err != nil && strings.Contains(err.Error(), "there is no checkpoint") {
				t.Skip("all copies were lost before the first checkpoint")
			}
			for m, norms := range want.values {
				if m.what == gradientNorm { // a step that is completed during recovery is reported without it
					r.values[m] = append(r.values[m], norms[0])
				}
			}
			err = cmp.Or(err, r.checkValues(want, 1), r.checkWeights(want))
			said := strings.Join(r.job.Said(), "\n")
			if err != nil || strings.Contains(said, "repaired") || !severe && strings.Contains(said, "roll back") {
				t.Errorf("%v, shared memory %v, faults %+v: %v\nthe job's output:\n%s", r.featureJob, sharedMemory, faults, err, said)
			}
		})
	}
}
