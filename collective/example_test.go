package collective_test

import (
	"context"
	"fmt"
	"log"
	"sync"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// This example sums a vector across three ranks, which are goroutines connected by the in-process transport. In a
// training job, the worker has already connected the ranks, and Session.Comm returns the communicator.
func ExampleComm_AllReduce() {
	const size, generation = 3, 1
	network := inproc.NewNetwork()
	var fabrics []transport.Fabric
	var peers []transport.Peer
	for rank := range size {
		id := fmt.Sprint("rank", rank)
		fabric := network.Fabric(id)
		defer fabric.Close()
		fabrics = append(fabrics, fabric)
		peers = append(peers, transport.Peer{Rank: rank, ID: id, Host: "local", Addr: fabric.Addr()})
	}

	vectors := [size][]float32{{1, 10}, {2, 20}, {3, 30}}
	var meshes [size]transport.Mesh
	var ranks sync.WaitGroup
	for rank := range size {
		ranks.Go(func() {
			mesh, err := fabrics[rank].Mesh(context.Background(), generation, rank, peers)
			if err != nil {
				log.Fatal(err)
			}
			meshes[rank] = mesh
			comm := collective.New(mesh, topology.Uniform(size, 1), rank, collective.Options{})
			defer comm.Close()

			if err := comm.AllReduce(kernels.Of(vectors[rank]), kernels.Sum); err != nil {
				log.Fatal(err)
			}
		})
	}
	ranks.Wait()

	for rank, mesh := range meshes {
		mesh.Close(nil)
		fmt.Println("rank", rank, "has", vectors[rank])
	}
	// Output:
	// rank 0 has [6 60]
	// rank 1 has [6 60]
	// rank 2 has [6 60]
}
