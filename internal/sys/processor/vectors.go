// Package processor detects the CPU's vector instruction set. All kernel packages use it, so that they make the
// same choice.
package processor

import "golang.org/x/sys/cpu"

// Vectors identifies a vector instruction set.
type Vectors int

// The supported instruction sets. Each one implies those before it.
const (
	None Vectors = iota
	AVX2
	AVX512
)

// Widest returns the widest instruction set that both the CPU and the operating system support.
func Widest() Vectors {
	x := &cpu.X86
	switch {
	case !x.HasAVX2 || !x.HasFMA || !x.HasF16C:
		return None
	case x.HasAVX512F && x.HasAVX512DQ && x.HasAVX512BW && x.HasBMI2:
		return AVX512
	}
	return AVX2
}
