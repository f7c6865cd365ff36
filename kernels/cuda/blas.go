package cuda

import (
	"errors"
	"fmt"
	"unsafe"
)

// blas holds the cuBLAS functions, which are used for matrix multiplication.
type blas struct {
	symbols [blasFunctions]uintptr
	hasLt   bool // whether the optional cuBLASLt functions, from ltCreate on, were found
}

const (
	blasCreate = iota
	blasDestroy
	blasSetStream
	blasSetWorkspace
	blasMultiply
	blasMultiplyBatch
	ltCreate
	ltDestroy
	ltHeuristic
	ltMultiply
	ltLayoutCreate
	ltLayoutDestroy
	ltProductCreate
	ltProductSet
	ltProductDestroy
	ltPreferenceCreate
	ltPreferenceSet
	ltPreferenceDestroy
	blasFunctions
)

var blasNames = [blasFunctions]string{
	"cublasCreate_v2", "cublasDestroy_v2", "cublasSetStream_v2", "cublasSetWorkspace_v2", "cublasGemmEx", "cublasGemmStridedBatchedEx",
	"cublasLtCreate", "cublasLtDestroy", "cublasLtMatmulAlgoGetHeuristic", "cublasLtMatmul",
	"cublasLtMatrixLayoutCreate", "cublasLtMatrixLayoutDestroy",
	"cublasLtMatmulDescCreate", "cublasLtMatmulDescSetAttribute", "cublasLtMatmulDescDestroy",
	"cublasLtMatmulPreferenceCreate", "cublasLtMatmulPreferenceSetAttribute", "cublasLtMatmulPreferenceDestroy",
}

// UseBLAS makes streams created after this call use cuBLAS for matrix multiplication. library is the path of the
// library, or empty for any installed version, including one from pip. If UseBLAS fails, the device keeps using
// gorun's kernels.
func (d *Device) UseBLAS(library string) error {
	libraries := []string{library}
	if library == "" {
		libraries = installedBLAS()
	}
	var first error
	for _, library := range libraries {
		b := new(blas)
		err := load(library, blasNames[:ltCreate], b.symbols[:ltCreate])
		if err == nil {
			err = b.probe()
		}
		if err == nil {
			// libcublas links libcublasLt, and dlsym also searches a library's dependencies.
			b.hasLt = load(library, blasNames[ltCreate:], b.symbols[ltCreate:]) == nil
			d.blas = b
			return nil
		}
		if first == nil {
			first = err
		}
	}
	return fmt.Errorf("cuBLAS can't be used: %w", first)
}

// probe checks that the library works with this driver, which may be too old for it.
func (b *blas) probe() error {
	var handle uintptr
	if err := b.call(blasCreate, uintptr(unsafe.Pointer(&handle))); err != nil {
		return err
	}
	return b.call(blasDestroy, handle)
}

// call calls a cuBLAS function, like Device.call.
//
//go:uintptrescapes
func (b *blas) call(f int, arguments ...uintptr) error {
	const allocFailed, notSupported = 3, 15 // of cublasStatus_t
	code, kind := int32(invoke(b.symbols[f], arguments...)), ErrLaunch
	switch code {
	case 0:
		return nil
	case allocFailed:
		kind = ErrMemory
	case notSupported:
		if f == ltHeuristic || f == ltMultiply {
			return errNotSupported
		}
	}
	return fmt.Errorf("%w: %s returned status %d", kind, blasNames[f], code)
}

// blasHandle holds the cuBLAS state of one stream. The zero value means that the stream does not use cuBLAS.
type blasHandle struct {
	of        *blas
	at        uintptr
	lt        ltHandle
	panels    panelBuffer
	arguments [23]uintptr
	factors   [2]float32 // alpha and beta, which cuBLAS reads by pointer
}

// open creates the cuBLAS handles for stream s. Their workspace is the stream's scratch buffer, so that they never
// allocate later. The caller must close h even if open fails.
func (h *blasHandle) open(b *blas, s *Stream) error {
	if err := b.call(blasCreate, uintptr(unsafe.Pointer(&h.at))); err != nil {
		return err
	}
	h.of = b
	buffer, err := s.device.Alloc(4 * panelFloats)
	if err != nil {
		return err
	}
	h.panels = panelBuffer{buffer, panelFloats, panelTile}
	if b.hasLt {
		if err := h.lt.open(b); err != nil {
			return err
		}
	}
	return firstError(b.call(blasSetStream, h.at, s.handle), b.call(blasSetWorkspace, h.at, uintptr(s.scratch), scratchBytes))
}

func (h *blasHandle) close(d *Device) error {
	if h.of == nil {
		return nil
	}
	return firstError(h.lt.close(), h.of.call(blasDestroy, h.at), d.Free(h.panels.at))
}

// multiply implements MultiplyBatch. cuBLAS is column-major and sees every matrix transposed, so it computes Cᵀ =
// op(B)ᵀ·op(A)ᵀ.
func (h *blasHandle) multiply(s *Stream, p *Product, count, stepA, stepB, stepC int) error {
	if p.M == 0 || p.N == 0 || count == 0 {
		return nil
	}
	if count == 1 && h.lt.canFuse(p) {
		err := h.lt.multiply(s, p)
		if err == nil {
			return nil
		}
		if !errors.Is(err, errNotSupported) {
			return fmt.Errorf("product of %d × %d × %d: %w", p.M, p.K, p.N, err)
		}
	}
	h.factors = [2]float32{p.Alpha, p.Beta}
	list := append(h.arguments[:0], h.at, operation[p.TransB], operation[p.TransA], uintptr(p.N), uintptr(p.M), uintptr(p.K))
	alpha, beta := uintptr(unsafe.Pointer(&h.factors[0])), uintptr(unsafe.Pointer(&h.factors[1]))
	const chosen = ^uintptr(0) // CUBLAS_GEMM_DEFAULT
	f := blasMultiply
	if count == 1 {
		list = append(list, alpha, uintptr(p.B), float32s, uintptr(p.LDB), uintptr(p.A), float32s, uintptr(p.LDA),
			beta, uintptr(p.C), float32s, uintptr(p.LDC))
	} else {
		f = blasMultiplyBatch
		list = append(list, alpha, uintptr(p.B), float32s, uintptr(p.LDB), uintptr(stepB), uintptr(p.A), float32s, uintptr(p.LDA), uintptr(stepA),
			beta, uintptr(p.C), float32s, uintptr(p.LDC), uintptr(stepC), uintptr(count))
	}
	if err := h.of.call(f, append(list, computeType[s.device.Rounding], chosen)...); err != nil {
		return fmt.Errorf("product of %d × %d × %d, %d times: %w", p.M, p.K, p.N, count, err)
	}
	if p.Bias == 0 && !p.ReLU {
		return nil
	}
	n := p.M * p.N * count
	return s.launch("finish", s.over(n), at(p.C), size(n), size(p.M), size(p.N), size(p.LDC), size(stepC), at(p.Bias), whether(p.ReLU))
}

// float32s is CUDA_R_32F.
const float32s = 0

// cuBLAS constants: CUBLAS_OP_N and T; CUBLAS_COMPUTE_32F, 32F_FAST_TF32 and 32F_FAST_16BF.
var (
	operation   = map[bool]uintptr{false: 0, true: 1}
	computeType = [roundings]uintptr{Exact: 68, TF32: 77, BFloat16: 75}
)
