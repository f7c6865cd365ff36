// Package fingerprint summarizes a data set by a few of its samples, so that ranks can check cheaply that they read
// the same data as each other and as the job that wrote a checkpoint.
package fingerprint

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// MaxProbes is the largest number of samples in a fingerprint.
const MaxProbes = 32

const (
	minProbes  = 4                      // samples that are read regardless of readBudget
	readBudget = 500 * time.Millisecond // no further samples are read after this time
	// digestTolerance is the largest allowed difference between two digests of the same row. It is well above the
	// rounding differences between CPUs, and well below the effect of a different class or token.
	digestTolerance = 1e-3
)

// A ReadFunc reads a sample of the data set into one row of each of the model's inputs.
type ReadFunc = func(sample int, inputs ...[]float32) error

// A Fingerprint summarizes a data set by a few of its samples, called probes. It holds one digest (see rowDigest)
// for each probe and model input, at index probe*inputs + input. NaN marks a sample that was not read. +Inf marks
// an input that differed between two reads of the same sample, as happens with random augmentation.
type Fingerprint []float32

var (
	unreadDigest = float32(math.NaN())
	randomDigest = float32(math.Inf(1))
)

func isUnread(digest float32) bool { return math.IsNaN(float64(digest)) }

// probeSamples returns the samples that represent a data set of size n. Every prefix of the result is spread over
// the whole set, and does not line up with any period in the data, such as alternating classes.
func probeSamples(n int) []int {
	var samples []int
	for i := 0; len(samples) < min(n, MaxProbes); i++ {
		_, fraction := math.Modf(float64(float64(i) * math.Phi))
		sample := int(fraction * float64(n))
		if !slices.Contains(samples, sample) {
			samples = append(samples, sample)
		}
	}
	return samples
}

// rowDigest summarizes row as one number, by projecting it onto a fixed random direction. Unlike a hash, the result
// changes little when the values change little. The values are first put on a logarithmic scale, so that a column
// of large values does not hide the other columns. Checkpoints hold these digests, so the function must not change.
func rowDigest(row []float32) float32 {
	const largest = 100 // above the logarithm of every finite float32
	weights := rand.NewPCG(1, 2)
	sum := 0.0
	for _, v := range row {
		bits := weights.Uint64()
		weight := 0.5 + float64(bits>>11)/(1<<53)
		if bits&1 == 1 {
			weight = -weight
		}
		x := float64(v)
		if math.IsNaN(x) {
			sum += 2 * largest * weight
		} else {
			sum += math.Copysign(min(math.Log1p(math.Abs(x)), largest), x) * weight
		}
	}
	return float32(sum / math.Sqrt(float64(max(len(row), 1))))
}

// digestsDiffer reports whether both samples were read and are not the same up to rounding.
func digestsDiffer(a, b float32) bool {
	return !isUnread(a) && !isUnread(b) && max(a-b, b-a) > digestTolerance
}

// A Prober computes the fingerprint of a data set on one rank. Its methods take the reader as an argument, because
// storing it in a field would make the closure that a program passes to Train escape to the heap in every step.
type Prober struct {
	samples []int
	rows    [][]float32 // one per input
	digests Fingerprint
}

// NewProber returns a Prober for a data set with the given number of samples, and model inputs of the given widths.
func NewProber(samples int, widths []int) *Prober {
	p := &Prober{samples: probeSamples(samples)}
	for _, width := range widths {
		p.rows = append(p.rows, make([]float32, width))
	}
	p.digests = slices.Repeat(Fingerprint{unreadDigest}, len(p.samples)*len(widths))
	return p
}

// Fingerprint returns the digests computed so far. They alias p's memory.
func (p *Prober) Fingerprint() Fingerprint { return p.digests }

// Sample returns the index in the data set of a probe.
func (p *Prober) Sample(probe int) int { return p.samples[probe] }

// Inputs returns the number of model inputs.
func (p *Prober) Inputs() int { return len(p.rows) }

// digestsOf returns the digests of sample p.samples[probe], one per model input.
func (p *Prober) digestsOf(probe int) []float32 { return p.digests[probe*len(p.rows):][:len(p.rows)] }

// ReadAll computes the fingerprint by reading each of the chosen samples twice. It stops at the first failure, when
// all inputs have turned out to be random, or after half a second, so that it disturbs an unusual reader as little as
// possible. It calls progress before each sample.
func (p *Prober) ReadAll(read ReadFunc, progress func()) {
	began := time.Now()
	random := make([]bool, len(p.rows))
	for probe := range p.samples {
		progress()
		if time.Since(began) >= readBudget && probe >= minProbes || !p.readProbe(read, probe, 2) {
			return
		}
		for input, digest := range p.digestsOf(probe) {
			random[input] = random[input] || digest == randomDigest
		}
		if !slices.Contains(random, false) {
			return
		}
	}
}

// readProbe reads sample p.samples[probe] the given number of times and records its digests. An input that differs
// between reads is marked as random. It reports whether all reads succeeded.
func (p *Prober) readProbe(read ReadFunc, probe, times int) bool {
	digests := p.digestsOf(probe)
	for range times {
		if !p.tryRead(read, p.samples[probe]) {
			p.forget(probe)
			return false
		}
		for input, row := range p.rows {
			digest := rowDigest(row)
			if isUnread(digests[input]) {
				digests[input] = digest
			} else if digest != digests[input] {
				digests[input] = randomDigest
			}
		}
	}
	return true
}

// tryRead reports whether the reader returned without an error or a panic. A reader need not be able
// to read other ranks' samples, and a broken one fails again in the step that needs the sample.
func (p *Prober) tryRead(read ReadFunc, sample int) (ok bool) {
	defer func() { _ = recover() }()
	for _, row := range p.rows {
		clear(row)
	}
	return read(sample, slices.Clone(p.rows)...) == nil
}

func (p *Prober) forget(probe int) {
	for input := range p.rows {
		p.digestsOf(probe)[input] = unreadDigest
	}
}

// ForgetDefaults discards digests that seem to come from placeholder data. A reader that has loaded only this
// rank's samples (share) may return zeros or another default for all others. So if the digests of the other samples
// are all identical, they are discarded.
func (p *Prober) ForgetDefaults(share []int) {
	var outside []int
	for probe, sample := range p.samples {
		if slices.Contains(share, sample) || slices.ContainsFunc(p.digestsOf(probe), isUnread) {
			continue
		}
		outside = append(outside, probe)
		if !slices.Equal(p.digestsOf(probe), p.digestsOf(outside[0])) {
			return
		}
	}
	for _, probe := range outside {
		p.forget(probe)
	}
}

// A Difference identifies a probed sample and a model input for which the fingerprints disagree.
type Difference struct {
	Probe, Input int
	Reference    int   // the first fingerprint that has the probe
	Others       []int // the fingerprints that differ from it
}

// Compare returns the first difference between fingerprints of equal length, or nil. It ignores an
// input that is marked as random in any fingerprint.
func Compare(all []Fingerprint, inputs int) *Difference {
	random := make([]bool, inputs)
	for _, f := range all {
		for at, digest := range f {
			random[at%inputs] = random[at%inputs] || digest == randomDigest
		}
	}
	for at := range all[0] {
		reference := slices.IndexFunc(all, func(f Fingerprint) bool { return !isUnread(f[at]) })
		if reference < 0 || random[at%inputs] {
			continue
		}
		var others []int
		for i, f := range all {
			if digestsDiffer(f[at], all[reference][at]) {
				others = append(others, i)
			}
		}
		if others != nil {
			return &Difference{at / inputs, at % inputs, reference, others}
		}
	}
	return nil
}

// confirmReads is the number of times that a sample is read again after it was found to differ. Two reads are not
// enough to detect an augmentation that is applied only occasionally.
const confirmReads = 16

// Confirm reads the sample of d repeatedly, to find out whether the input is merely random. It does nothing if this
// rank has not read that sample.
func (p *Prober) Confirm(read ReadFunc, d *Difference) {
	if !isUnread(p.digestsOf(d.Probe)[d.Input]) {
		p.readProbe(read, d.Probe, confirmReads)
	}
}
