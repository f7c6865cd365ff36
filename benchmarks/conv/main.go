//go:build linux

// Command conv benchmarks single-threaded convolutions with shapes from real models: the forward pass, the input
// gradient and the filter gradient. It prints the fastest times as CSV, and torch_conv.py prints the same table for
// PyTorch. It measures thread CPU time, so other load on the machine has little effect.
package main

import (
	"flag"
	"fmt"
	"math"
	"runtime"
	"time"

	"github.com/gorun-ml/gorun/kernels/conv"
	"golang.org/x/sys/unix"
)

// A layer is one convolution of a model, with square images and filters.
type layer struct {
	model                                  string
	in, out, size, kernel, stride, padding int
}

// layers must match the list in torch_conv.py.
var layers = []layer{
	{"lenet", 1, 20, 28, 5, 1, 0},
	{"lenet", 20, 50, 12, 5, 1, 0},
	{"resnet18", 3, 64, 32, 3, 1, 1},
	{"resnet18", 64, 64, 32, 3, 1, 1},
	{"resnet18", 64, 128, 32, 3, 2, 1},
	{"resnet18", 64, 128, 32, 1, 2, 0},
	{"resnet18", 128, 128, 16, 3, 1, 1},
	{"resnet18", 128, 256, 16, 3, 2, 1},
	{"resnet18", 128, 256, 16, 1, 2, 0},
	{"resnet18", 256, 256, 8, 3, 1, 1},
	{"resnet18", 256, 512, 8, 3, 2, 1},
	{"resnet18", 256, 512, 8, 1, 2, 0},
	{"resnet18", 512, 512, 4, 3, 1, 1},
}

func (l layer) shape(batch int) conv.Shape {
	return conv.Shape{
		Batch: batch, In: l.in, Out: l.out, H: l.size, W: l.size, KH: l.kernel, KW: l.kernel, Groups: 1,
		Stride: [2]int{l.stride, l.stride}, Padding: [2]int{l.padding, l.padding}, Dilation: [2]int{1, 1},
	}
}

func main() {
	batch := flag.Int("batch", 64, "images per batch")
	span := flag.Duration("t", 200*time.Millisecond, "measurement time per shape and pass")
	flag.Parse()
	runtime.LockOSThread()
	fmt.Println("engine,model,in,out,size,kernel,stride,batch,pass,ms,gflops")
	var w conv.Workspace
	for _, l := range layers {
		s := l.shape(*batch)
		side := s.OutH()
		x, filter := numbers(s.Batch*s.In*s.H*s.W), numbers(s.Out*s.In*s.KH*s.KW)
		g, out := numbers(s.Batch*s.Out*side*side), make([]float32, s.Batch*s.Out*side*side)
		dx, df := make([]float32, len(x)), make([]float32, len(filter))
		flops := 2 * float64(len(out)) * float64(s.In*s.KH*s.KW)
		for _, pass := range []struct {
			name string
			run  func()
		}{
			{"forward", func() { conv.Forward(&w, s, x, filter, nil, false, out) }},
			{"input", func() { conv.GradientX(&w, s, g, filter, dx) }},
			{"filter", func() { conv.GradientFilter(&w, s, x, g, df) }},
		} {
			took := shortest(*span, pass.run)
			fmt.Printf("gorun,%s,%d,%d,%d,%d,%d,%d,%s,%.3f,%.1f\n", l.model, l.in, l.out, l.size, l.kernel, l.stride,
				*batch, pass.name, took.Seconds()*1e3, flops/took.Seconds()/1e9)
		}
	}
}

// shortest calls f repeatedly for span, and at least three times, and returns the shortest time.
func shortest(span time.Duration, f func()) time.Duration {
	f()
	least, calls := time.Duration(math.MaxInt64), 0
	for begun := time.Now(); calls < 3 || time.Since(begun) < span; calls++ {
		start := threadTime()
		f()
		least = min(least, threadTime()-start)
	}
	return least
}

// threadTime returns the CPU time that this thread has used.
func threadTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		panic(err)
	}
	return time.Duration(t.Nano())
}

func numbers(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(i%17)/17 - 0.5
	}
	return x
}
