package vec

// Exp sets dst to eˣ.
func Exp(dst, x []float32) { fastest.exp.on(dst, x) }

// Log sets dst to the natural logarithm of x, which is −∞ for 0 and NaN for negative values.
func Log(dst, x []float32) { fastest.log.on(dst, x) }

// Tanh sets dst to the hyperbolic tangent of x.
func Tanh(dst, x []float32) { fastest.tanh.on(dst, x) }

// TanhGradient sets dst to g times the derivative of Tanh, given its output y.
func TanhGradient(dst, y, g []float32) { fastest.tanhGradient.on(dst, y, g) }

// Sigmoid sets dst to 1/(1 + e⁻ˣ).
func Sigmoid(dst, x []float32) { fastest.sigmoid.on(dst, x) }

// SigmoidGradient sets dst to g times the derivative of Sigmoid, given its output y.
func SigmoidGradient(dst, y, g []float32) { fastest.sigmoidGradient.on(dst, y, g) }

// Erf sets dst to the error function of x.
func Erf(dst, x []float32) { fastest.erf.on(dst, x) }

// GELU sets dst to x·Φ(x) (Hendrycks and Gimpel 2016), where Φ is the standard normal CDF. Φ is accurate to within
// 2⁻²².
func GELU(dst, x []float32) { fastest.gelu.on(dst, x) }

// GELUGradient sets dst to g times the derivative of GELU at x.
func GELUGradient(dst, x, g []float32) { fastest.geluGradient.on(dst, x, g) }

// GELUTanh sets dst to the GELU approximation ½x(1 + tanh(√(2/π)(x + 0.044715x³))).
func GELUTanh(dst, x []float32) { fastest.geluTanh.on(dst, x) }

// GELUTanhGradient sets dst to g times the derivative of GELUTanh at x.
func GELUTanhGradient(dst, x, g []float32) { fastest.geluTanhGradient.on(dst, x, g) }

// SiLU sets dst to x/(1 + e⁻ˣ).
func SiLU(dst, x []float32) { fastest.silu.on(dst, x) }

// SiLUGradient sets dst to g times the derivative of SiLU at x.
func SiLUGradient(dst, x, g []float32) { fastest.siluGradient.on(dst, x, g) }

// ReLU sets dst to max(x, 0).
func ReLU(dst, x []float32) { fastest.relu.on(dst, x) }

// ReLUGradient sets dst to g where the ReLU output y is positive, and to 0 elsewhere.
func ReLUGradient(dst, y, g []float32) { fastest.reluGradient.on(dst, y, g) }

// Add sets dst to x + y.
func Add(dst, x, y []float32) { fastest.add.on(dst, x, y) }

// Sub sets dst to x − y.
func Sub(dst, x, y []float32) { fastest.sub.on(dst, x, y) }

// Mul sets dst to x·y.
func Mul(dst, x, y []float32) { fastest.mul.on(dst, x, y) }

// Div sets dst to x/y.
func Div(dst, x, y []float32) { fastest.div.on(dst, x, y) }

// Scale sets dst to a·x.
func Scale(dst, x []float32, a float32) { fastest.scale.on(dst, x, a) }

// AddScaled adds a·x to dst.
func AddScaled(dst, x []float32, a float32) { fastest.addScaled.on(dst, x, a) }
