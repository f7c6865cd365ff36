package cuda

import (
	"fmt"
	"math"
	"strings"
	"unsafe"
)

// A grid is a kernel's launch configuration: the number of blocks, and the threads per block.
type grid struct {
	x, y, z int
	threads int
}

// The CUDA limits on the number of blocks in a grid's x dimension (most), and in its y and z dimensions
// (mostBeside).
const most, mostBeside = 1<<31 - 1, 1<<16 - 1

// over returns a grid of 256-thread blocks for n elements, with no more blocks than the device runs concurrently.
// The kernel covers the remaining elements with a grid-stride loop.
func (s *Stream) over(n int) grid { return grid{min((n+255)/256, 8*s.device.processors), 1, 1, 256} }

// An argument is a kernel argument. It takes 8 bytes regardless of its type.
type argument struct {
	bits uint64
	size bool // the value is a size, which error messages include
}

func at(p Pointer) argument     { return argument{bits: uint64(p)} }
func size(n int) argument       { return argument{uint64(n), true} }
func number(x float32) argument { return argument{bits: uint64(math.Float32bits(x))} }

func whether(holds bool) argument {
	if holds {
		return argument{bits: 1}
	}
	return argument{}
}

// maxCells is the maximum number of 8-byte cells for a kernel's arguments. A struct argument, which takes several
// cells, must come last.
const maxCells = 64

// launch enqueues a kernel. It does nothing if the grid is empty.
func (s *Stream) launch(kernel string, g grid, arguments ...argument) error {
	if g.x == 0 || g.y == 0 || g.z == 0 {
		return nil
	}
	if g.x > most || g.y > mostBeside || g.z > mostBeside {
		return fmt.Errorf("GPU kernel %s%s: %w: %d × %d × %d blocks are more than a device can run", kernel, sizes(arguments), ErrLaunch, g.x, g.y, g.z)
	}
	f, ok := s.kernels[kernel]
	if !ok {
		var err error
		if f, err = s.find(kernel); err != nil {
			return err
		}
	}
	for i, a := range arguments {
		if a.size && a.bits > math.MaxInt32 {
			return fmt.Errorf("GPU kernel %s%s: sizes must be less than 2³¹", kernel, sizes(arguments))
		}
		s.cells[i] = a.bits
	}
	s.call = [...]uintptr{f, uintptr(g.x), uintptr(g.y), uintptr(g.z), uintptr(g.threads), 1, 1, 0, s.handle, uintptr(unsafe.Pointer(&s.arguments[0])), 0}
	if err := s.device.call(launchKernel, s.call[:]...); err != nil {
		return fmt.Errorf("GPU kernel %s%s: %w", kernel, sizes(arguments), err)
	}
	return nil
}

// find looks up the named kernel in the device's CUDA module and caches its handle in s.
func (s *Stream) find(kernel string) (f uintptr, err error) {
	err = s.device.call(moduleGetFunction, uintptr(unsafe.Pointer(&f)), s.device.module,
		uintptr(unsafe.Pointer(unsafe.StringData(kernel+"\x00"))))
	if err != nil {
		return 0, fmt.Errorf("GPU kernel %s: %w", kernel, err)
	}
	s.kernels[kernel] = f
	return f, nil
}

// sizes formats the size arguments for an error message.
func sizes(arguments []argument) string {
	var of []string
	for _, a := range arguments {
		if a.size {
			of = append(of, fmt.Sprint(int64(a.bits)))
		}
	}
	return "(" + strings.Join(of, ", ") + ")"
}
