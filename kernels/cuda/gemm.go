package cuda

// A Product describes C = Alpha·op(A)·op(B) + Beta·C + Bias, optionally followed by ReLU, as in package gemm. op(A)
// is M × K, op(B) is K × N, and C is M × N. All matrices are row-major, with row strides LDA, LDB and LDC in
// elements. C must not overlap A, B or Bias.
type Product struct {
	M, N, K        int
	TransA, TransB bool
	Alpha, Beta    float32 // if Beta is 0, C is not read
	A, B, C        Pointer
	LDA, LDB, LDC  int
	Bias           Pointer // one value per column, or 0
	ReLU           bool
}

// Multiply enqueues the matrix multiplication p on s.
func Multiply(s *Stream, p Product) error { return MultiplyBatch(s, p, 1, 0, 0, 0) }

// MultiplyBatch computes count products. p describes the first, and the matrices of the following products are
// stepA, stepB and stepC elements apart. A step of 0 reuses the same A or B.
func MultiplyBatch(s *Stream, p Product, count, stepA, stepB, stepC int) error {
	if s.blas.of != nil {
		if count == 1 && s.device.Rounding != Exact {
			if plan, ok := s.blas.panels.plan(p); ok {
				return plan.multiply(s)
			}
		}
		return s.blas.multiply(s, &p, count, stepA, stepB, stepC)
	}
	t := s.device.tiling(p.M, p.N, p.K, count)
	g := grid{(p.N + t.size - 1) / t.size, (p.M + t.size - 1) / t.size, count * t.parts, 256}
	err := s.launch(s.device.rounded(t.kernel), g, size(p.M), size(p.N), size(p.K), at(p.A), at(p.B), at(p.C), size(p.LDA), size(p.LDB), size(p.LDC),
		size(stepA), size(stepB), size(stepC), whether(p.TransA), whether(p.TransB), number(p.Alpha), number(p.Beta),
		at(p.Bias), whether(p.ReLU), at(s.scratch), size(t.parts))
	if err != nil || t.parts == 1 {
		return err
	}
	return s.launch("fold", s.over(p.M*p.N*count), size(p.M), size(p.N), size(count), at(p.C), size(p.LDC), size(stepC),
		number(p.Alpha), number(p.Beta), at(p.Bias), whether(p.ReLU), at(s.scratch), size(t.parts))
}

// A tiling describes how a product is divided among blocks. The kernel computes tiles of size × size, and the K
// dimension is split into parts.
type tiling struct {
	kernel      string
	size, parts int
}

// tiling chooses the larger tiles, which read less memory, if there are enough of them to keep the device busy. If
// there are too few tiles of either size, it splits the K dimension.
func (d *Device) tiling(m, n, k, count int) tiling {
	squares := func(size int) int { return (m + size - 1) / size * ((n + size - 1) / size) * count }
	if squares(128) >= d.processors {
		return tiling{"multiply128", 128, 1}
	}
	return tiling{"multiply64", 64, d.parts(squares(64), k, m*n*count)}
}

// parts returns how many thread blocks should share each tile's sums of the given length (split-K), so that a
// kernel with few tiles keeps the GPU busy. results is the number of outputs. All partial results must fit in a
// stream's scratch buffer.
func (d *Device) parts(tiles, length, results int) int {
	return max(1, min(2*d.processors/max(tiles, 1), length/128, scratchBytes/max(4*results, 1)))
}

// Rounding is the format that operands are rounded to before they are multiplied.
type Rounding int

// The rounding formats. Exact keeps all 24 significant bits and does not use tensor cores. TF32 keeps 11 bits.
// BFloat16 keeps 8 bits, and tensor cores process it at twice the rate of TF32.
const (
	Exact Rounding = iota
	TF32
	BFloat16
	roundings
)

// rounded returns the name of the kernel variant for d.Rounding.
func (d *Device) rounded(kernel string) string { return forms[kernel][d.Rounding] }

// forms maps each kernel that supports reduced precision to the names of its float32, TF32 and bfloat16 variants,
// indexed by Rounding.
var forms = formsOf("multiply64", "multiply128", "convolve", "convolveGradientX", "convolveGradientFilter",
	"attention32", "attentionGradientQueries32", "attentionGradientKeys32",
	"attention64", "attentionGradientQueries64", "attentionGradientKeys64",
	"attention128", "attentionGradientQueries128", "attentionGradientKeys128")

func formsOf(kernels ...string) map[string][roundings]string {
	forms := make(map[string][roundings]string)
	for _, k := range kernels {
		forms[k] = [...]string{Exact: k, TF32: k + "TF32", BFloat16: k + "BFloat16"}
	}
	return forms
}
