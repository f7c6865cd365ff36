package cuda

// multiplyPacked names the kernel of MultiplyPacked for each Rounding. All have tiles of 64 × 64.
var multiplyPacked = [roundings]string{Exact: "multiplyPacked", TF32: "multiplyPackedTF32", BFloat16: "multiplyPackedBFloat16"}

// MultiplyPacked is Multiply for a matrix B that is stored as bfloat16. LDB counts bfloat16 elements. It never uses
// cuBLAS, which needs A and B to have the same type.
func MultiplyPacked(s *Stream, p Product) error {
	const step, parts = 0, 1 // one product, without split-K
	return s.launch(multiplyPacked[s.device.Rounding], grid{(p.N + 63) / 64, (p.M + 63) / 64, parts, 256},
		size(p.M), size(p.N), size(p.K), at(p.A), at(p.B), at(p.C), size(p.LDA), size(p.LDB), size(p.LDC),
		size(step), size(step), size(step), whether(p.TransA), whether(p.TransB), number(p.Alpha), number(p.Beta),
		at(p.Bias), whether(p.ReLU), at(s.scratch), size(parts))
}

// GatherPacked is Gather for a table x that is stored as bfloat16. t counts bfloat16 elements, and dst is float32.
func GatherPacked(s *Stream, dst, x, places Pointer, count int, t Table) error {
	return GatherShard(s, dst, x, places, count, t, Shard{Total: t.Size}, true)
}
