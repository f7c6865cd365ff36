package worker

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/input"
)

// tally is a Model whose gradients are integers, so that their sums are exact and do not depend on the number of
// ranks.
type tally struct {
	rows    int
	x, mask []float32
	params  [3][]float32
	grads   [3][]float32
	lender  func(Loan) error
	loan    *tallyLoan
	pause   func() // simulates compute time
	role    Role
}

var tallySizes = []int{3, 2, 1}

// originStep is the difference between the initial values of successive incarnations. It is larger than anything
// that training adds.
const originStep = 1024

// newTally returns a tally whose initial values identify the incarnation.
func newTally(incarnation int, pause func()) *tally {
	m := &tally{pause: pause}
	for i, n := range tallySizes {
		m.params[i], m.grads[i] = make([]float32, n), make([]float32, n)
		for k := range m.params[i] {
			m.params[i][k] = float32(incarnation * originStep)
		}
	}
	return m
}

// pull returns a sample's contribution to the gradient of one element of a parameter.
func pull(sample, param, element int) float32 {
	h := uint64(sample+1)*0x9e3779b97f4a7c15 ^ uint64(param*8+element+1)*0xbf58476d1ce4e5b9
	return float32(int(h>>40%17) - 8)
}

func (m *tally) Params() []Tensor {
	var ts []Tensor
	for i, p := range m.params {
		ts = append(ts, Tensor{Name: fmt.Sprintf("p%d", i), Shape: []int{len(p)}, Data: kernels.Of(p)})
	}
	return ts
}

func (m *tally) BackwardOrder() []int { return []int{2, 1, 0} }
func (m *tally) Rows() int            { return m.rows }
func (m *tally) Mask() []float32      { return m.mask }

func (m *tally) Compile(rows int) error {
	m.rows, m.x, m.mask = rows, make([]float32, rows), make([]float32, rows)
	return nil
}

func (m *tally) Inputs() []Tensor {
	return []Tensor{{Name: "x", Shape: []int{m.rows, 1}, Data: kernels.Of(m.x)}}
}

func (m *tally) Backward(ready func(int, []float32)) (float64, error) {
	if m.lender != nil {
		m.loan.ready = ready
		return 0, m.lender(m.loan)
	}
	for _, i := range m.BackwardOrder() {
		m.pause()
		clear(m.grads[i])
		for r, on := range m.mask {
			for k := range m.grads[i] {
				m.grads[i][k] += on * pull(int(m.x[r]), i, k)
			}
		}
		ready(i, m.grads[i])
	}
	return 0, nil
}

func (m *tally) Forward() (Tensor, error) { return m.Inputs()[0], nil }

// chronicle is an Optimizer that adds gradients to the parameters, and keeps an order-dependent digest of each
// parameter's gradients. The digest reveals a step that was omitted, repeated or partly applied.
type chronicle struct {
	entries []entry
	rate    *float64 // the last learning rate; shared with the optimizers that Another returns
}

// An entry holds a digest and the number of steps that it covers.
type entry [2]int64

func (o *chronicle) Another() Optimizer { return &chronicle{rate: o.rate} }

func (o *chronicle) Init(params []Tensor) (state []Tensor, err error) {
	o.entries = make([]entry, len(params))
	if o.rate == nil {
		o.rate = new(float64)
	}
	for i, p := range params {
		state = append(state, Tensor{Name: "digest." + p.Name, Shape: []int{2}, Data: kernels.Of(o.entries[i][:])})
	}
	return state, nil
}

func (o *chronicle) Step(rate float64, params, grads []Tensor) error {
	*o.rate = rate
	for i := range params {
		p, e := kernels.As[float32](params[i].Data), &o.entries[i]
		for k, g := range kernels.As[float32](grads[i].Data) {
			p[k] += g
			e[0] = note(e[0], g)
		}
		e[1]++
	}
	return nil
}

func note(digest int64, g float32) int64 {
	return digest*6364136223846793005 + int64(math.Float32bits(g+0)) + 1
}

// An account summarizes a state. It holds the initial value, which identifies the incarnation that supplied it, the
// amounts added to that value, and the digests of the parameters' gradients.
type account struct {
	origin float32
	added  [6]float32
	digest [3]entry
}

// heldTensors returns the tensors that a rank updates.
func heldTensors(st *State) []Tensor {
	switch {
	case st.Foreign != nil:
		return st.Foreign.(*customLoop).tensors
	case st.Model == nil:
		return st.Extra
	}
	return publicTensors(st.store.Held())
}

// accountOf returns want, with the entries for all tensors that a rank holds replaced by their actual values. That
// includes its backups and its cached weights, if those are valid. The origin is 0 if the rank has no weights.
func accountOf(st *State, want account) account {
	got := want
	got.origin = 0
	tensors := heldTensors(st)
	if st.cached {
		tensors = append(tensors, st.all...)
	}
	for _, t := range tensors {
		name, isDigest := strings.CutPrefix(t.Name, "optimizer.digest.")
		i, at := int(name[1]-'0'), 0
		for _, n := range tallySizes[:i] {
			at += n
		}
		if isDigest {
			e := entry(kernels.As[int64](t.Data))
			if e[0] == 0 && st.Split > 1 { // the parameter is empty at this coordinate
				e[0] = want.digest[i][0]
			}
			if e != want.digest[i] {
				got.digest[i] = e
			}
			continue
		}
		for k, v := range kernels.As[float32](t.Data) {
			if got.origin == 0 {
				got.origin = float32(math.Round(float64(v)/originStep)) * originStep
			}
			if !approx.Equal(v-got.origin, want.added[at+k], 0.01) { // exact only if the batch size is a power of two
				got.added[at+k] = v - got.origin
			}
		}
	}
	return got
}

// undisturbed returns the expected account after each step of a run, starting with 0 steps. It uses plain loops.
func undisturbed(p Sampler) []account {
	s, a := input.NewShares(p.sampling(), input.Position{}, nil), account{}
	accounts := []account{a}
	for t := range p.sampling().Total(input.Position{}, 1) {
		a.consume(s.Step(t, 0, 1).Samples)
		accounts = append(accounts, a)
	}
	return accounts
}

// consume applies a step with the given samples.
func (a *account) consume(samples []int) {
	n := 0
	for i, size := range tallySizes {
		for k := range size {
			var g float32
			for _, sample := range samples {
				g += pull(sample, i, k)
			}
			g *= 1 / float32(len(samples))
			a.added[n] += g
			a.digest[i][0] = note(a.digest[i][0], g)
			n++
		}
		a.digest[i][1]++
	}
}

// lapse waits for the duration d, or until ended is closed.
func lapse(d time.Duration, ended <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ended:
	}
}

func (m *tally) Borrow(run func(Loan) error) { m.lender, m.loan = run, &tallyLoan{tally: m} }

// tallyLoan is a tally's backward pass as a Loan, with one instruction per parameter.
type tallyLoan struct {
	*tally
	placed [3][]float32
	ready  func(int, []float32)
}

func (l *tallyLoan) PlaceParam(int, []float32)           {}
func (l *tallyLoan) PlaceGradient(i int, data []float32) { l.placed[i] = data }

func (l *tallyLoan) Uses() (uses []Use) {
	for _, i := range l.BackwardOrder() {
		uses = append(uses, Use{Params: []int{i}, Gradients: []int{i}})
	}
	return uses
}

func (l *tallyLoan) Run(before func(int) error) error {
	for at, i := range l.BackwardOrder() {
		if err := before(at); err != nil {
			return err
		}
		l.pause()
		if l.placed[i] == nil { // its gradient is not sharded
			l.placed[i] = l.grads[i]
		}
		clear(l.placed[i])
		for r, on := range l.mask {
			for k := range l.placed[i] {
				l.placed[i][k] += on * pull(int(l.x[r]), i, k)
			}
		}
		l.ready(i, l.placed[i])
	}
	return nil
}

// Take keeps only the parameters of one tensor-parallel shard, and leaves the other parameters empty. All ranks
// start with the same values.
func (m *tally) Take(r Role) error {
	lender := m.lender
	*m = *newTally(1, m.pause)
	if lender != nil {
		m.Borrow(lender)
	}
	for i := range m.params {
		m.role = r
		if !m.has(i) {
			m.params[i], m.grads[i] = nil, nil
		}
	}
	return nil
}

func (m *tally) has(param int) bool { return m.role.Parts == 0 || param%m.role.Parts == m.role.Part }

func (m *tally) Cuts() (cuts []Cut) {
	for i, n := range tallySizes {
		cuts = append(cuts, Cut{Whole: []int{n}, To: len(m.params[i])})
	}
	return cuts
}

func (m *tally) SumParts(func([]float32) error) {}
