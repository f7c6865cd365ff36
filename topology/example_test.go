package topology_test

import (
	"fmt"

	"github.com/gorun-ml/gorun/topology"
)

// A ring all-reduce on n ranks takes 2(n-1) steps: a reduce-scatter followed by an all-gather.
func ExampleRing() {
	world := topology.Uniform(3, 1) // three ranks on one host
	plan := topology.Ring(world, 0) // the plan of rank 0
	for i, step := range plan.Tracks[0] {
		fmt.Printf("step %d: send to %d, receive from %d, reduce %t\n", i, step.SendTo, step.RecvFrom, step.Reduce)
	}
	// Output:
	// step 0: send to 1, receive from 2, reduce true
	// step 1: send to 1, receive from 2, reduce true
	// step 2: send to 1, receive from 2, reduce false
	// step 3: send to 1, receive from 2, reduce false
}

// Verify accepts the ring algorithm as an all-reduce, and rejects it once a step is wrong.
func ExampleVerify() {
	allReduce := topology.Collective{Kind: topology.AllReduce}
	plans := topology.Plans(topology.Uniform(4, 2), topology.Ring)
	fmt.Println("ring is valid:", topology.Verify(allReduce, plans) == nil)

	plans[0].Tracks[0][0].Reduce = false // overwrite a chunk instead of adding to it
	fmt.Println("modified ring is valid:", topology.Verify(allReduce, plans) == nil)
	// Output:
	// ring is valid: true
	// modified ring is valid: false
}
