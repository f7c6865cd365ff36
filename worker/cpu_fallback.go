package worker

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/internal/rankgpu"
)

// fallBackToCPU reports that this rank trains on the CPU although --device asks for a GPU. With --require-gpu, it
// returns an error instead. Any rank may call it: the launcher prints each reason once.
func (p *process) fallBackToCPU(reason string) error {
	if p.device.NoFallback {
		return BadInput(fmt.Errorf("--require-gpu: %s; remove the flag to train on the CPU", reason))
	}
	if _, said := p.fallbacks.LoadOrStore(reason, true); !said {
		p.say(control.CPUFallback + reason)
	}
	return nil
}

// say prints a line about this process, whatever its rank.
func (p *process) say(line string) {
	if _, bare := p.job.(*control.Bare); bare { // there is no launcher to print it
		fmt.Fprintln(os.Stderr, line)
		return
	}
	p.job.Say(context.Background(), line) // best effort
}

// checkUnusedGPU reports a fallback if --device cuda was given to a program that computes its steps in Go without a
// Model. A Foreign state that is not Replicated belongs to a framework that uses the GPU itself.
func (s *Session) checkUnusedGPU() error {
	foreign := s.st.Foreign
	switch {
	case s.p.device.Kind != control.DeviceCUDA, s.rank != 0 && !s.p.device.NoFallback:
		return nil
	case foreign != nil && (!implements[Replicated](foreign) || implements[rankgpu.User](foreign)):
		return nil
	}
	return s.p.fallBackToCPU("--device cuda has no effect, because this program computes its own steps on the CPU: " +
		"only a worker.State with a Model runs on a GPU")
}

// compiledForCPU reports whether the model runs on the CPU although this rank has a GPU.
func (p *process) compiledForCPU(st *State) bool {
	return p.gpu != nil && st.Model.(DeviceModel).Device() != p.modelDevice(st)
}

// checkCompiledDevice reports a fallback if the compiled model doesn't use this rank's GPU.
func (p *process) checkCompiledDevice(st *State) error {
	if !p.compiledForCPU(st) {
		return nil
	}
	reason := p.whyCPU
	if m, ok := st.Model.(Noticer); ok && reason == "" {
		reason, st.noticed = m.Notice(), true
	}
	return p.fallBackToCPU(cmp.Or(reason, fmt.Sprintf("%T has compiled its step for the CPU", st.Model)))
}

// sparseFallbackReason returns why a model with sparse embedding tables must stay on the CPU, or "". The tables are too
// large to copy in each step, so they need an optimizer that runs on the GPU.
func (st *State) sparseFallbackReason() string {
	if st.updatesOnGPU() || len(sparseParams(st.Model)) == 0 {
		return ""
	}
	reason := fmt.Sprintf("the whole step runs on the CPU, because %T cannot update embedding rows on the GPU", st.Optimizer)
	if st.sharded() {
		reason += " with " + st.distribution()
	}
	return reason
}
