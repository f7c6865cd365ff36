//go:build gpu && linux && amd64

package cuda

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"github.com/ebitengine/purego"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
)

// bench is a device to test on, and a stream.
type bench struct {
	testing.TB
	*Device
	stream *Stream
	*rand.Rand
	fake uintptr // the library, where it is that
}

// start opens a device for a test, which must leave nothing on it.
func start(t testing.TB, orders ...string) *bench {
	t.Helper()
	library, fake := cudatest.Library(t, os.Getenv)
	b := &bench{TB: t, Rand: rand.New(rand.NewPCG(1, 2))}
	if fake {
		var err error
		if b.fake, err = purego.Dlopen(library, purego.RTLD_NOW); err != nil {
			t.Fatal(err)
		}
		// The first call wakes the driver, which has its orders from the environment then.
		if _, err := Devices(library); err != nil {
			t.Fatal(err)
		}
		b.order("delay=7")
	} else if orders != nil {
		t.Skip("a real device takes no orders")
	}
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	var err error
	before := b.ask("fakeHeld")
	b.Device, err = Open(library, 0)
	b.must(err)
	t.Cleanup(func() {
		b.must(b.Device.Close())
		if held := b.ask("fakeHeld") - before; held != 0 {
			t.Errorf("%d things that the device gave were not given back", held)
		}
	})
	b.stream, err = b.NewStream()
	b.must(err)
	t.Cleanup(func() { b.must(b.stream.Close()) })
	for _, o := range orders {
		b.order(o)
	}
	return b
}

func (b *bench) order(o string) {
	text := append([]byte(o), 0)
	b.ask("fakeObey", uintptr(unsafe.Pointer(&text[0])))
}

// ask calls a function that only the fake driver has. Pointers among its arguments hold until it
// returns, as those of driver.call.
//
//go:uintptrescapes
func (b *bench) ask(name string, arguments ...uintptr) int {
	if b.fake == 0 {
		return 0
	}
	f, err := purego.Dlsym(b.fake, name)
	b.must(err)
	result, _, _ := purego.SyscallN(f, arguments...)
	return int(int32(result))
}

func (b *bench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// put is x on the device until the test ends.
func (b *bench) put(x []float32) Pointer {
	b.Helper()
	p := b.room(len(x))
	b.must(b.stream.Upload(p, bytes(x)))
	b.must(b.stream.Synchronize())
	return p
}

// room is for n numbers, which are NaN.
func (b *bench) room(n int) Pointer {
	b.Helper()
	p, err := b.Alloc(4 * n)
	b.must(err)
	b.Cleanup(func() { b.must(b.Free(p)) })
	b.must(b.stream.Fill(p, float32(math.NaN()), n))
	return p
}

func (b *bench) get(p Pointer, n int) []float32 {
	b.Helper()
	x := make([]float32, n)
	b.must(b.stream.Download(bytes(x), p))
	b.must(b.stream.Synchronize())
	return x
}

// normals are n random numbers.
func (b *bench) normals(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(b.NormFloat64())
	}
	return x
}

// near compares with what was computed in double precision: each number may be off by the
// part tolerance of its size, or of 1.
func (b *bench) near(name string, got []float32, want []float64, tolerance float64) {
	b.Helper()
	if len(got) != len(want) {
		b.Fatalf("%s: %d numbers, want %d", name, len(got), len(want))
	}
	for i, w := range want {
		g := float64(got[i])
		if g == w || g != g && w != w {
			continue
		}
		if !approx.Close(g, w, tolerance) {
			b.Fatalf("%s: number %d of %d is %g, want %g", name, i, len(want), g, w)
		}
	}
}

func bytes(x []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x))
}

func doubles(x []float32) []float64 {
	d := make([]float64, len(x))
	for i, v := range x {
		d[i] = float64(v)
	}
	return d
}

func TestScale(t *testing.T) {
	b := start(t)
	for _, n := range []int{0, 1, 255, 257, 100_003} {
		x, y := b.normals(n), b.normals(n)
		px, py := b.put(x), b.put(y)
		b.must(Scale(b.stream, px, px, 2, n))
		b.must(AddScaled(b.stream, px, py, -3, n))
		want := make([]float64, n)
		for i := range want {
			want[i] = 2*float64(x[i]) - 3*float64(y[i])
		}
		b.near(fmt.Sprint("scaled ", n), b.get(px, n), want, 1e-6)
	}
}

// Kernels that the driver can't compile say why, in a line.
func TestKernelsThatDoNotCompile(t *testing.T) {
	b := start(t)
	if _, err := b.compile("nonsense"); err == nil || !strings.Contains(err.Error(), "ptxas fatal") || strings.Contains(err.Error(), "\n") {
		t.Errorf("the error is %v", err)
	}
}
