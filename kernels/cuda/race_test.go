//go:build gpu && linux && amd64

package cuda

import (
	"errors"
	"testing"
	"unsafe"
)

// The driver for tests finds races, whatever order it runs threads in, and sees none where there
// are barriers. So the other tests are without races too.
func TestRacesAreFound(t *testing.T) {
	for kernel, careful := range map[string]bool{"carelessThreads": false, "carelessReaders": false, "carelessBlocks": false, "careful": true} {
		t.Run(kernel, func(t *testing.T) {
			b := start(t, "")
			x := b.room(128)
			b.must(b.stream.Synchronize())
			var f uintptr
			name := append([]byte(kernel), 0)
			b.ask("fakeKernel", uintptr(unsafe.Pointer(&f)), uintptr(unsafe.Pointer(&name[0])))
			b.stream.kernels[kernel] = f
			err := firstError(b.stream.launch(kernel, grid{2, 1, 1, 64}, at(x)), b.stream.Synchronize())
			b.order("") // all is well again
			if careful && err != nil || !careful && !errors.Is(err, ErrLaunch) {
				t.Errorf("the error is %v", err)
			}
		})
	}
}
