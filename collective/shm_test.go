package collective_test

import (
	"testing"

	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/shm"
	"github.com/gorun-ml/gorun/collective/transport/tcp"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/topology"
)

// memory returns a setup whose ranks share memory in the way that separate processes do.
func memory() collectivetest.Setup {
	return collectivetest.Setup{Fabric: func(int) (transport.Fabric, error) {
		inner, err := tcp.Listen(tcp.Config{Job: "test", Version: "test"})
		if err != nil {
			return nil, err
		}
		return shm.New(inner, shm.Config{Require: true})
	}}
}

// twoHosts is like memory, but with two hosts connected by sockets.
func twoHosts() collectivetest.Setup {
	s := memory()
	s.World = func(n int) topology.World { return topology.Uniform(n, 2) }
	return s
}

func TestOverSharedMemory(t *testing.T) {
	testOver(t, memory(), 2, 5)
	t.Run("equal", func(t *testing.T) { testEqual(t, memory(), 4) })
	t.Run("mismatch", func(t *testing.T) { testMismatch(t, memory(), []int{3}) })
	t.Run("shared", func(t *testing.T) { testShared(t, memory(), 4, 1) })
}

func TestOverTwoHosts(t *testing.T) {
	testsize.Long(t)
	testOver(t, twoHosts(), 3, 4)
	t.Run("equal", func(t *testing.T) { testEqual(t, twoHosts(), 4) })
	t.Run("mismatch", func(t *testing.T) { testMismatch(t, twoHosts(), []int{4}) })
}
