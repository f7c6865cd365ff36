// Command gpu benchmarks the GPU operations that dominate training time: matrix multiplication, copies on the
// device, and copies between the device and the host. limits.py measures the same in PyTorch, which uses NVIDIA's
// libraries. Both print JSON lines. Build it with -tags gpu.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

var (
	ordinal = flag.Int("device", 0, "`index` of the GPU")
	size    = flag.Int("size", 4096, "rows and columns of the largest matrices; each copy is the size of 16 such matrices")
	rounds  = flag.Int("rounds", 10, "`number` of timed repetitions, after one warm-up")
)

// A figure is the measured time and throughput of one GPU operation. It is printed as a line of JSON.
type figure struct {
	What   string  `json:"what"`
	Device string  `json:"device"`
	By     string  `json:"by"`
	MS     float64 `json:"ms"`
	GFLOPS float64 `json:"gflops,omitempty"`
	GBps   float64 `json:"gb_per_s,omitempty"`
}

func main() {
	flag.Parse()
	runtime.LockOSThread() // the device is attached to this thread
	if err := run(); err != nil {
		fmt.Fprintf(os.Stderr, "gpu: %v\n", err)
		os.Exit(1)
	}
}

func run() error {
	d, err := cuda.Open("", *ordinal)
	if err != nil {
		return err
	}
	defer d.Close()
	b := bench{device: d, lines: json.NewEncoder(os.Stdout)}
	for _, e := range []**cuda.Event{&b.began, &b.ended} {
		if *e, err = d.NewEvent(); err != nil {
			return err
		}
	}
	if b.stream, err = d.NewStream(); err != nil {
		return err
	}
	for n := *size; n >= *size/8 && n >= 64; n /= 2 {
		if err := b.products(n); err != nil {
			return err
		}
	}
	return b.copies(16 * 4 * *size * *size)
}

// bench times work on one stream.
type bench struct {
	device       *cuda.Device
	stream       *cuda.Stream
	began, ended *cuda.Event
	lines        *json.Encoder
}

// time returns the mean device time of do in milliseconds.
func (b *bench) time(do func() error) (ms float64, err error) {
	if err := do(); err != nil {
		return 0, err
	}
	if err := b.stream.Record(b.began); err != nil {
		return 0, err
	}
	for range *rounds {
		if err := do(); err != nil {
			return 0, err
		}
	}
	if err := b.stream.Record(b.ended); err != nil {
		return 0, err
	}
	if err := b.ended.Synchronize(); err != nil {
		return 0, err
	}
	all, err := b.ended.Since(b.began)
	return float64(all) / float64(*rounds), err
}

func (b *bench) print(f figure) error {
	f.Device, f.By = b.device.Name, "gorun"
	return b.lines.Encode(f)
}

// products times n × n matrix multiplications in float32, TF32 and bfloat16.
func (b *bench) products(n int) error {
	var of [3]cuda.Pointer
	for i := range of {
		var err error
		if of[i], err = b.device.Alloc(4 * n * n); err != nil {
			return err
		}
		defer b.device.Free(of[i])
		if err := b.stream.Fill(of[i], 1, n*n); err != nil {
			return err
		}
	}
	p := cuda.Product{M: n, N: n, K: n, Alpha: 1, A: of[0], B: of[1], C: of[2], LDA: n, LDB: n, LDC: n}
	for rounding, kind := range []string{cuda.Exact: "float32", cuda.TF32: "tf32", cuda.BFloat16: "bfloat16"} {
		b.device.Rounding = cuda.Rounding(rounding)
		ms, err := b.time(func() error { return cuda.Multiply(b.stream, p) })
		if err != nil {
			return err
		}
		f := figure{What: fmt.Sprintf("product %d %s", n, kind), MS: ms, GFLOPS: 2 * float64(n) * float64(n) * float64(n) / ms / 1e6}
		if err := b.print(f); err != nil {
			return err
		}
	}
	return nil
}

// copies times copies of the given size. A copy on the device counts twice, because it both reads and writes.
func (b *bench) copies(bytes int) error {
	host, err := b.device.AllocHost(bytes)
	if err != nil {
		return err
	}
	defer b.device.FreeHost(host)
	var of [2]cuda.Pointer
	for i := range of {
		if of[i], err = b.device.Alloc(bytes); err != nil {
			return err
		}
		defer b.device.Free(of[i])
	}
	for _, c := range []struct {
		what  string
		moved int
		do    func() error
	}{
		{"copy to the device", bytes, func() error { return b.stream.Upload(of[0], host) }},
		{"copy on the device", 2 * bytes, func() error { return b.stream.Copy(of[1], of[0], bytes/4) }},
		{"copy to the host", bytes, func() error { return b.stream.Download(host, of[1]) }},
	} {
		ms, err := b.time(c.do)
		if err != nil {
			return err
		}
		if err := b.print(figure{What: c.what, MS: ms, GBps: float64(c.moved) / ms / 1e6}); err != nil {
			return err
		}
	}
	return nil
}
