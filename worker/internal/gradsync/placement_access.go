package gradsync

import (
	"cmp"
	"errors"
	"hash/maphash"
)

// Between two steps, the program may use its weights in host memory, for example to clip them. Model.Params calls lend,
// which is exact. A program that has kept the memory from earlier makes no call, so checksums must reveal its writes:
//
//   - A probe downloads the weights and checksums all of them. Clipping or masking may not change stale values.
//   - Any other step checksums a sample of the stale values.
//
// If the first probe of a loop finds a write, none was missed, and the weights are lent after every step from then on.
// A later write is an error.

const (
	probeEvery       = 256 // steps
	sampleBytes      = 64
	samplesPerTensor = 8
)

// ErrStaleWrite means that the program has changed the host's copy of weights that were on the GPU.
var ErrStaleWrite = errors.New("the program changed weights in host memory while they were on the GPU: " +
	"call Model.Params after each Train that is followed by such a change")

// hostAccess tracks the program's use of the weights between steps.
type hostAccess struct {
	open     bool // the program has control
	lent     bool // the host's copy of the weights is authoritative, and the GPU's copy of the optimizer state
	always   bool // lend after every step
	onAlways func()
	unused   int // steps of this loop after which the weights stayed on the GPU
	seed     maphash.Seed
	checksum uint64
	err      error
}

func (a *hostAccess) probing() bool { return a.unused%probeEvery == 0 }

// BeginLoop starts a training loop. The placement calls onAlways if it starts to copy the weights in every step.
func (p *Placement) BeginLoop(onAlways func()) {
	if p != nil {
		p.access.unused, p.access.onAlways, p.access.seed = 0, onAlways, maphash.MakeSeed()
	}
}

// OpenToProgram lets the program use the weights until the next MoveToDevice or MoveToHost.
func (p *Placement) OpenToProgram() (err error) {
	if !p.resident() {
		return nil
	}
	a := &p.access
	if a.always || a.probing() {
		err = p.DownloadWeights()
	}
	a.open, a.lent = err == nil, err == nil && a.always
	p.recordChecksum()
	return err
}

// closeToProgram ends what OpenToProgram has begun.
func (p *Placement) closeToProgram() {
	p.detectWrites()
	if p.watching() {
		p.access.unused++
	}
	p.access.open = false
}

// AccessErr returns the first failure of the program's access to the weights, and forgets it.
func (p *Placement) AccessErr() (err error) {
	if p != nil {
		err, p.access.err = p.access.err, nil
	}
	return err
}

// lend makes the host's copy of the weights current and authoritative until the next step.
func (p *Placement) lend() {
	if !p.watching() {
		return
	}
	a := &p.access
	err := p.DownloadWeights()
	a.lent, a.err = err == nil, cmp.Or(a.err, err)
}

func (p *Placement) watching() bool { return p.resident() && p.access.open }

// detectWrites must precede each use of the GPU's weights and each download while the program has control.
func (p *Placement) detectWrites() {
	if !p.watching() || p.checksum() == p.access.checksum {
		return
	}
	if a := &p.access; a.unused == 0 {
		a.always, a.lent = true, true
		a.onAlways()
	} else {
		a.err = cmp.Or(a.err, ErrStaleWrite)
	}
}

func (p *Placement) recordChecksum() {
	if p.watching() {
		p.access.checksum = p.checksum()
	}
}

func (p *Placement) checksum() uint64 {
	var h maphash.Hash
	h.SetSeed(p.access.seed)
	for _, t := range p.state.Weights {
		x := t.Data.Bytes
		if p.access.probing() || len(x) <= samplesPerTensor*sampleBytes {
			h.Write(x)
			continue
		}
		for i := range samplesPerTensor {
			h.Write(x[(len(x)-sampleBytes)*i/(samplesPerTensor-1):][:sampleBytes])
		}
	}
	return h.Sum64()
}
