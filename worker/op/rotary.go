package op

import (
	"fmt"
	"math"
)

// Rotary applies rotary position embeddings (RoPE; Su et al. 2021) to queries and keys. It rotates each pair of
// elements of a head by the position times the pair's frequency. Its operands are x, of shape batch × T × n, and
// the positions, of shape batch × T.
type Rotary struct {
	Heads int     // number of leading heads to rotate; the remaining elements (the values) are unchanged
	Size  int     // head size
	Base  float32 // pair i has the frequency Base^(-2i/Size); 0 means 10,000
	Pairs bool    // pairs adjacent elements, as Meta does; otherwise i and i + Size/2, as Hugging Face does

	Stretch Stretch
}

// Stretch configures RoPE scaling, which lowers the frequencies to extend a model's context length. The zero value
// means no scaling.
type Stretch struct {
	Factor float32 // divisor of the frequencies (Chen et al. 2023)

	// Places, if not 0, is the original context length, and selects the scaling of Llama 3. Pairs that make fewer
	// than Low rotations within that length are scaled by Factor. Pairs that make more than High rotations are
	// unchanged, and the pairs in between are interpolated.
	Places    int
	Low, High float32
}

// Shape returns the result's shape, which is that of the first operand.
func (r Rotary) Shape(in []Shape) (Shape, error) {
	s := r.Stretch
	switch {
	case r.Heads < 1 || r.Size < 2 || r.Size%2 != 0:
		return nil, fmt.Errorf("rotary embedding for %d heads of size %d: want at least 1 head, and an even size", r.Heads, r.Size)
	case !(r.Base >= 0) || s != Stretch{} && !(s.Factor > 0 && (s.Places == 0 || s.Places > 0 && s.Low < s.High)):
		return nil, fmt.Errorf("rotary embedding with base %g and stretch %+v: want a base and a factor above 0, and Low below High", r.Base, s)
	case len(in) != 2 || len(in[0]) != 3 || in[0][2] < r.Heads*r.Size || !in[1].Equal(in[0][:2]):
		return nil, fmt.Errorf("rotary embedding of %v: want batch × sequence × (%d or more), and batch × sequence", in, r.Heads*r.Size)
	}
	return in[0], nil
}

// Frequency returns the angle by which RoPE rotates the given pair of a head's elements per position. It rounds at
// the same points as PyTorch, because large positions amplify any difference.
func (r Rotary) Frequency(pair int) float32 {
	base, s := float64(r.Base), r.Stretch
	if base == 0 {
		base = 10000
	}
	f := 1 / float32(math.Pow(base, float64(float32(2*pair)/float32(r.Size))))
	turns := float32(s.Places) * f / (2 * math.Pi)
	switch {
	case s.Factor == 0 || s.Places > 0 && turns > s.High:
		return f
	case s.Places == 0 || turns < s.Low:
		return f / s.Factor
	}
	kept := (turns - s.Low) / (s.High - s.Low)
	return (1-kept)*f/s.Factor + kept*f
}

// Backward applies the inverse rotation to the gradient.
func (r Rotary) Backward([]Shape) Backward {
	return Backward{[]Step{{rotaryGradient(r), []Ref{Given, 1}}}, []int{0, None}}
}

// InPlace marks that the result may overwrite the first operand.
func (Rotary) InPlace() {}

// Run computes the operator's result on the CPU, in one pass over the data.
func (r Rotary) Run(c *Call) { r.turn(c, 1) }

func (r Rotary) turn(c *Call, direction float32) {
	half, n := r.Size/2, last(c.Out.Shape)
	floats := c.Work.Floats(3 * half)
	frequencies, sines, cosines := floats[:half], floats[half:2*half], floats[2*half:]
	for i := range frequencies {
		frequencies[i] = direction * r.Frequency(i)
	}
	step, other := 1, half
	if r.Pairs {
		step, other = 2, 1
	}
	for at, place := range c.In[1].Data {
		for i, f := range frequencies {
			sin, cos := math.Sincos(float64(place * f))
			sines[i], cosines[i] = float32(sin), float32(cos)
		}
		x, out := c.In[0].Data[at*n:][:n], c.Out.Data[at*n:][:n]
		for range r.Heads {
			for i, sin := range sines {
				a, b := x[i*step], x[i*step+other]
				out[i*step], out[i*step+other] = a*cosines[i]-b*sin, b*cosines[i]+a*sin
			}
			x, out = x[r.Size:], out[r.Size:]
		}
		copy(out, x)
	}
}

// rotaryGradient is the gradient of Rotary. It applies the inverse rotation to the output gradient.
type rotaryGradient Rotary

func (rotaryGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (rotaryGradient) Backward(in []Shape) Backward { return constant(in) }

func (rotaryGradient) InPlace() {}

func (r rotaryGradient) Run(c *Call) { Rotary(r).turn(c, -1) }
