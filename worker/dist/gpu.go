package dist

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/rankgpu"
	G "gorgonia.org/gorgonia"
)

// jobGPU is the GPU that a job's machines share. It stays open until the process ends, because they may outlive Close.
type jobGPU struct {
	access rankgpu.Access
	known  chan struct{} // closed when access is set
	device *device.GPU
	opened bool

	unattributed bool // a compiled machine has computed a gradient that no variable records
	fellBack     bool // a fallback to the CPU has been reported
}

// openGPU returns this rank's GPU, or nil if it computes on the CPU.
func (j *Job) openGPU() *device.GPU {
	g := &j.gpu
	if !g.opened && !j.closed {
		<-g.known
		var err error
		g.device, err = g.access.Open(j.join)
		j.checkGPU(err)
		if g.device != nil {
			j.state.resident.Use(g.device, j.checkOpenJobGPU)
		}
		g.opened = true
	}
	return g.device
}

// OpensGPU implements rankgpu.User.
func (*snapshot) OpensGPU() {}

// checkUnusedGPU reports a fallback if the job was given GPUs and has computed the gradients of params without them.
// The process must have joined the job.
func (j *Job) checkUnusedGPU(params []parameter) {
	compiled := func(p parameter) bool { return p.readyAt != 0 }
	switch g := &j.gpu; {
	case g.fellBack:
	case g.device != nil && !g.unattributed && !slices.ContainsFunc(params, compiled):
		j.fallBackToCPU("this program computes its gradients on the CPU, because job.Machine compiles only its other graphs")
	case g.access.Required && !g.opened:
		j.fallBackToCPU("--device cuda has no effect, because this program computes its steps on the CPU: " +
			"only a graph that job.Machine or job.Float32Machine compiles runs on a GPU")
	}
}

// fallBackToCPU warns that a graph doesn't run on the GPU. With --require-gpu, it ends the process.
func (j *Job) fallBackToCPU(reason string) {
	j.gpu.fellBack = true
	if !j.closed {
		j.checkGPU(j.gpu.access.FallBack(reason))
	}
}

// checkGPU ends the process if err is not nil. The job treats a lost GPU like a lost rank.
func (j *Job) checkGPU(err error) {
	if err != nil {
		j.link.fail(err)
	}
}

// checkOpenJobGPU is like checkGPU, but does nothing after Close. If a program exited with the error of RunAll itself,
// the job would neither give advice nor know whether a restart can help.
func (j *Job) checkOpenJobGPU(err error) {
	if !j.closed {
		j.checkGPU(err)
	}
}

// placeWeights keeps the variables of each graph on the GPU if that has computed a gradient of params for it. The
// solver then updates them there.
func (s *Solver) placeWeights(params []parameter) {
	j, store := s.job, &s.job.state.resident
	var placed *G.ExprGraph
	for _, p := range params {
		switch {
		case p.machine == nil || p.machine.Device() != store:
		case s.inside == nil || !s.inside.Fused():
			j.notify(fmt.Sprintf("%T has no GPU kernel, so it runs on the CPU, and each step uploads the weights", s.solver))
			return
		case store.Full():
			j.notify("the solver's state does not fit on the GPU, so the solver runs on the CPU, and each step uploads the weights")
			return
		case p.graph == nil || p.graph != placed:
			placed = p.graph
			j.placeGraph(p.variable)
			if !s.onGPU && !store.Full() {
				s.onGPU = true
				j.notify("the solver runs on the GPU, which keeps the weights and the solver's state")
			}
		}
	}
}

// placeGraph keeps weight on the GPU, and the other variables of its graph, such as frozen weights.
func (j *Job) placeGraph(weight *variable) {
	for _, v := range j.state.variables {
		if v == weight || v.graph != nil && v.graph == weight.graph {
			j.checkGPU(j.state.resident.Keep(v.Name, v.Data))
		}
	}
}
