package op

import (
	"fmt"
	"math"
)

// Rotary tells queries and keys their places: it turns pairs of a head's numbers, each pair by
// the place times a frequency of its own (Su et al. 2021). Its operands are x, rows × T × n, and
// the places, rows × T.
type Rotary struct {
	Heads int     // so many at the start of the n numbers are turned; the rest, the values, stay
	Size  int     // of a head
	Base  float32 // pair i has the frequency Base^(-2i/Size); 0 means 10,000
	Pairs bool    // pairs are neighbours, as in Meta's files; else one number is from each half, as in Hugging Face's

	Stretch Stretch
}

// Stretch lowers a Rotary's frequencies, for more places than a model first had. The zero value
// lowers none.
type Stretch struct {
	Factor float32 // frequencies are divided by it (Chen et al. 2023)

	// With Places, as in Llama 3, that holds for pairs that turn less than Low times in so many
	// places. Those that turn more than High times stay, and those between go from one to the other.
	Places    int
	Low, High float32
}

// Shape is x's.
func (r Rotary) Shape(in []Shape) (Shape, error) {
	s := r.Stretch
	switch {
	case r.Heads < 1 || r.Size < 2 || r.Size%2 != 0:
		return nil, fmt.Errorf("rotary places for %d heads of %d: want 1 or more, of an even size", r.Heads, r.Size)
	case !(r.Base >= 0) || s != Stretch{} && !(s.Factor > 0 && (s.Places == 0 || s.Places > 0 && s.Low < s.High)):
		return nil, fmt.Errorf("rotary places with base %g and stretch %+v: want a base and a factor above 0, and Low below High", r.Base, s)
	case len(in) != 2 || len(in[0]) != 3 || in[0][2] < r.Heads*r.Size || !in[1].Equal(in[0][:2]):
		return nil, fmt.Errorf("rotary places of %v: want rows × places × (%d or more), and rows × places", in, r.Heads*r.Size)
	}
	return in[0], nil
}

// Frequency is the angle by which a pair turns from one place to the next. It is rounded where
// torch rounds, because late places multiply the difference.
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

// Backward turns the gradient back.
func (r Rotary) Backward([]Shape) Backward {
	return Backward{[]Step{{rotaryGradient(r), []Ref{Given, 1}}}, []int{0, None}}
}

// InPlace says that the result may take x's memory.
func (Rotary) InPlace() {}

// Run goes over x once.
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

// rotaryGradient turns the other way.
type rotaryGradient Rotary

func (rotaryGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (rotaryGradient) Backward(in []Shape) Backward { return constant(in) }

func (rotaryGradient) InPlace() {}

func (r rotaryGradient) Run(c *Call) { Rotary(r).turn(c, -1) }
