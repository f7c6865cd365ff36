package cuda

import (
	"errors"
	"unsafe"
)

// Constants of cublasLt.h.
const (
	ltTransA, ltTransB, ltEpilogue, ltBiasPointer = 3, 4, 7, 8 // CUBLASLT_MATMUL_DESC_*
	ltMaxWorkspace, ltAlignmentA, ltAlignmentD    = 1, 5, 8    // CUBLASLT_MATMUL_PREF_*; B and C lie between A and D
	ltReLU, ltBias                                = 2, 4       // CUBLASLT_EPILOGUE_*; RELU_BIAS has both bits
)

// ltHandle holds the cuBLASLt state of one stream. cuBLASLt applies the bias and ReLU in a product's epilogue, which
// saves a pass over C. The zero value means that the stream does not use cuBLASLt.
type ltHandle struct {
	of             *blas
	at, preference uintptr
	err            error // the first error of the current sequence of calls

	// Memory that cuBLASLt reads or writes by pointer.
	arguments [16]uintptr
	factors   [2]float32
	created   uintptr
	value     uint64
	found     int32
	heuristic [12]uint64 // a cublasLtMatmulHeuristicResult_t, which starts with the algorithm
}

// open initializes h, which must be on the heap. The caller must close h even if open fails.
func (h *ltHandle) open(b *blas) error {
	h.of = b
	h.at = h.create(ltCreate)
	h.preference = h.create(ltPreferenceCreate)
	h.set(ltPreferenceSet, h.preference, ltMaxWorkspace, scratchBytes, 8)
	// By default, the heuristic may choose algorithms that need 256-byte alignment.
	for attribute := uintptr(ltAlignmentA); attribute <= ltAlignmentD; attribute++ {
		h.set(ltPreferenceSet, h.preference, attribute, 4*vectorFloats, 4)
	}
	return h.err
}

func (h *ltHandle) close() error {
	return firstError(h.destroy(ltPreferenceDestroy, h.preference), h.destroy(ltDestroy, h.at))
}

// canFuse reports whether p has an epilogue, and the alignment that open promised to the heuristic.
func (h *ltHandle) canFuse(p *Product) bool {
	m := p.matrices()
	aligned := m[0].aligned() && m[1].aligned() && m[2].aligned() && p.Bias%(4*vectorFloats) == 0
	return h.of != nil && (p.Bias != 0 || p.ReLU) && p.K > 0 && aligned
}

// multiply enqueues p with its epilogue. It returns errNotSupported, and enqueues nothing, if cuBLASLt has no
// algorithm for p. Like blasHandle.multiply it computes Cᵀ, so the bias has one value per row, as cuBLASLt requires.
// Descriptors are host memory, so they can be created during a capture.
func (h *ltHandle) multiply(s *Stream, p *Product) error {
	h.err = nil
	product := h.describe(p, s.device.Rounding)
	extents := p.extents()
	var layouts [3]uintptr
	for i, m := range p.matrices() {
		layouts[i] = h.create(ltLayoutCreate, float32s, uintptr(extents[m.columns]), uintptr(extents[m.rows]), uintptr(m.stride))
	}
	a, b, c := layouts[0], layouts[1], layouts[2]
	algorithm := uintptr(unsafe.Pointer(&h.heuristic))
	h.call(ltHeuristic, h.at, product, b, a, c, c, h.preference, 1, algorithm, uintptr(unsafe.Pointer(&h.found)))
	if h.err == nil && h.found == 0 {
		h.err = errNotSupported
	}
	h.factors = [2]float32{p.Alpha, p.Beta}
	alpha, beta := uintptr(unsafe.Pointer(&h.factors[0])), uintptr(unsafe.Pointer(&h.factors[1]))
	h.call(ltMultiply, h.at, product, alpha, uintptr(p.B), b, uintptr(p.A), a, beta, uintptr(p.C), c, uintptr(p.C), c,
		algorithm, uintptr(s.scratch), scratchBytes, s.handle)
	return firstError(h.err, h.destroy(ltLayoutDestroy, a), h.destroy(ltLayoutDestroy, b), h.destroy(ltLayoutDestroy, c),
		h.destroy(ltProductDestroy, product))
}

// errNotSupported stands for CUBLAS_STATUS_NOT_SUPPORTED.
var errNotSupported = errors.New("not supported")

// describe creates the cublasLtMatmulDesc_t of p.
func (h *ltHandle) describe(p *Product, r Rounding) uintptr {
	product := h.create(ltProductCreate, computeType[r], float32s)
	h.set(ltProductSet, product, ltTransA, uint64(operation[p.TransB]), 4)
	h.set(ltProductSet, product, ltTransB, uint64(operation[p.TransA]), 4)
	var epilogue uint64
	if p.ReLU {
		epilogue |= ltReLU
	}
	if p.Bias != 0 {
		epilogue |= ltBias
		h.set(ltProductSet, product, ltBiasPointer, uint64(p.Bias), 8)
	}
	h.set(ltProductSet, product, ltEpilogue, epilogue, 4)
	return product
}

// call calls f, unless an earlier call has failed. Host pointers among the arguments must point into h.
func (h *ltHandle) call(f int, arguments ...uintptr) {
	if h.err == nil {
		h.err = h.of.call(f, append(h.arguments[:0], arguments...)...)
	}
}

// create calls the constructor f and returns the new object, or 0 after an error.
func (h *ltHandle) create(f int, arguments ...uintptr) uintptr {
	list := append(h.arguments[:0], uintptr(unsafe.Pointer(&h.created)))
	h.call(f, append(list, arguments...)...)
	if h.err != nil {
		return 0
	}
	return h.created
}

// set sets an attribute to the low bytes of value. The host is little-endian.
func (h *ltHandle) set(f int, object, attribute uintptr, value uint64, bytes uintptr) {
	h.value = value
	h.call(f, object, attribute, uintptr(unsafe.Pointer(&h.value)), bytes)
}

// destroy calls the destructor f on a result of create, even after an error.
func (h *ltHandle) destroy(f int, object uintptr) error {
	if object == 0 {
		return nil
	}
	return h.of.call(f, append(h.arguments[:0], object)...)
}
