// Command whisper broadcasts one text to all ranks as if it were gradients, and sends another text to the launcher.
package main

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

var (
	data = flag.String("data", "a gradient that nobody else reads", "")
	word = flag.String("word", "", "")
)

func main() { worker.Main(whisper) }

func whisper(ctx context.Context) error {
	return worker.Run(ctx, nil, func(_ context.Context, s *worker.Session) error {
		x := make([]float32, 1<<18)
		bits := unsafe.Slice((*byte)(unsafe.Pointer(&x[0])), 4*len(x))
		want := []byte(strings.Repeat(*data, 1+len(bits)/len(*data)))[:len(bits)]
		if s.Rank() == 0 {
			copy(bits, want)
		}
		if err := s.Comm().Broadcast(kernels.Of(x), 0); err != nil {
			return err
		}
		if string(bits) != string(want) {
			return fmt.Errorf("rank %d has read something else", s.Rank())
		}
		s.Summary("%s", *word)
		return nil
	})
}
