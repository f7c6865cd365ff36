package rankgpu

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/hostgpu"
)

// maxRaces limits how often a process chooses again because another one has claimed its choice first.
const maxRaces = 1024

// An Assignment is the GPU that a process has chosen among those of its host.
type Assignment struct {
	Driver string // path of the driver library; "" for the system's
	Host   string
	Faults hostgpu.FaultLog
	Say    func(line string) // prints a line for the user

	mu       sync.Mutex
	gpus     []cuda.Info
	unusable map[int]error // why a GPU could not be opened, by ordinal
	gpu      *device.GPU
	status   hostgpu.Status // of gpu, before this process claimed it
	claim    hostgpu.Claim
	reported bool
}

// Prepare opens the best GPU without claiming it. That reveals configuration errors and makes the driver compile the
// kernels, while the process may still turn out to be a spare.
func (a *Assignment) Prepare(request control.Device) (*device.GPU, error) {
	return a.assign(request, false)
}

// Claim opens the best GPU and allocates it to this process. If Prepare has opened a different GPU, Claim closes that.
func (a *Assignment) Claim(request control.Device) (*device.GPU, error) {
	return a.assign(request, true)
}

// assign repeats the choice until opening the chosen GPU has revealed nothing that changes it.
func (a *Assignment) assign(request control.Device, claim bool) (*device.GPU, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	preferred, err := a.listGPUs(request)
	if err != nil {
		return nil, err
	}
	loads := map[int]hostgpu.Load{}
	for races := 0; ; {
		a.claim.Release()
		candidates, slots := a.survey(request, loads)
		if len(candidates) == 0 {
			return nil, a.unusable[preferred]
		}
		best := hostgpu.Choose(candidates, preferred)
		n, won := best.Ordinal, true
		if claim && races < maxRaces {
			a.claim, won = hostgpu.TryClaim(a.id(n), slots[n])
		}
		if !won {
			races++
			continue
		}
		load, err := a.open(best)
		if err != nil {
			a.exclude(n, err)
			continue
		}
		if load <= best.Load || best.Ranks > 0 { // the memory of other ranks isn't another program's
			return a.gpu, nil
		}
		loads[n] = load
	}
}

// listGPUs starts a new choice. It returns the ordinal to prefer among equally good GPUs.
func (a *Assignment) listGPUs(request control.Device) (preferred int, err error) {
	maps.DeleteFunc(a.unusable, func(_ int, err error) bool { return !errors.Is(err, cuda.ErrLost) })
	if a.gpu != nil {
		return a.status.Ordinal, nil
	}
	if a.unusable == nil {
		a.unusable = map[int]error{}
	}
	if a.gpus, err = cuda.Devices(a.Driver); err != nil {
		return 0, err
	}
	return request.Preferred(len(a.gpus))
}

// id returns a name for a GPU that doesn't depend on CUDA_VISIBLE_DEVICES.
func (a *Assignment) id(ordinal int) string { return cmp.Or(a.gpus[ordinal].UUID, a.gpus[ordinal].PCI) }

// survey returns the GPUs that this process may use, and their occupied slots by ordinal.
func (a *Assignment) survey(request control.Device, loads map[int]hostgpu.Load) (candidates []hostgpu.Status, slots []hostgpu.Slots) {
	slots = make([]hostgpu.Slots, len(a.gpus))
	for n := range a.gpus {
		if a.unusable[n] == nil && (request.Number < 0 || request.Number == n) {
			slots[n] = hostgpu.Occupied(a.id(n))
			candidates = append(candidates, hostgpu.Status{
				Ordinal: n, Ranks: slots[n].Count(), Load: loads[n], Faults: a.Faults.Count(a.id(n), time.Now()),
			})
		}
	}
	return candidates, slots
}

// open makes the given GPU the open one, and measures its load.
func (a *Assignment) open(status hostgpu.Status) (load hostgpu.Load, err error) {
	if a.status.Ordinal != status.Ordinal {
		_ = a.closeGPU() // nothing is stored there yet
	}
	a.status = status
	if a.gpu == nil {
		if a.gpu, err = device.Open(a.Driver, func(int) (int, error) { return status.Ordinal, nil }); err != nil {
			return 0, err
		}
	}
	free, total, err := gpuhandle.Memory(a.gpu)
	return hostgpu.LoadOf(free, total), err
}

// exclude removes a GPU that can't be opened from the choice.
func (a *Assignment) exclude(ordinal int, err error) {
	_ = a.closeGPU() // its errors are consequences
	a.unusable[ordinal] = err
	if errors.Is(err, cuda.ErrLost) {
		a.Say(fmt.Sprintf("warning: a GPU on %s is faulty: %v", a.Host, err))
		a.addFault()
	}
}

// RecordFailure frees the GPU for this rank's replacement if err is not nil. After a hardware failure, later ranks avoid
// the GPU. A failed kernel doesn't count as one, because a bug would make it fail on every GPU.
func (a *Assignment) RecordFailure(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.gpu != nil && errors.Is(err, cuda.ErrLost) {
		a.addFault()
	}
	if err != nil {
		a.claim.Release()
	}
}

func (a *Assignment) addFault() {
	if err := a.Faults.Add(a.id(a.status.Ordinal)); err != nil {
		a.Say(fmt.Sprintf("warning: ranks on %s may use the faulty GPU %d again: %v", a.Host, a.status.Ordinal, err))
	}
}

// ReportSharing tells the user, once, if this rank doesn't have its GPU to itself. Call it when the job's ranks on this
// host, whose number localRanks returns, have claimed their GPUs.
func (a *Assignment) ReportSharing(localRanks func() int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.gpu == nil || a.reported {
		return
	}
	a.reported = true
	ranks := hostgpu.Occupied(a.id(a.status.Ordinal)).Count() // an earlier rank may have left, or chosen again
	switch earlier := a.status.Ranks; {
	case earlier == 0 && a.status.Load != hostgpu.Idle:
		a.Say(fmt.Sprintf("note: a rank on %s shares %v with another program%s", a.Host, a.gpu, a.avoided()))
	case ranks > 1 && (earlier == 1 || earlier >= localRanks()): // the second rank on a GPU reports for its job
		a.Say(fmt.Sprintf("note: on %s, %d ranks share %v: they take turns computing, and each keeps its own copy of the model on it%s",
			a.Host, ranks, a.gpu, a.avoided()))
	}
}

// avoided returns a clause that names a GPU that ranks avoid as faulty, or "".
func (a *Assignment) avoided() string {
	n := slices.IndexFunc(a.gpus, func(gpu cuda.Info) bool {
		return gpu.Ordinal != a.status.Ordinal && hostgpu.Status{Faults: a.Faults.Count(a.id(gpu.Ordinal), time.Now())}.Faulty()
	})
	if n < 0 {
		return ""
	}
	return fmt.Sprintf("; GPU %d has failed repeatedly: remove %s to use it again", n, a.Faults)
}

// Close closes the GPU, if one is open, and lets other ranks have it.
func (a *Assignment) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer a.claim.Release()
	return a.closeGPU()
}

func (a *Assignment) closeGPU() error {
	if a.gpu == nil {
		return nil
	}
	defer func() { a.gpu = nil }()
	return a.gpu.Close()
}
