package drift

import (
	"testing"
	"time"
)

// BenchmarkSaw is what a request of one row costs. A thousand a second are counted, and all others passed over.
func BenchmarkSaw(b *testing.B) {
	for _, c := range []struct {
		name  string
		width int
		pace  time.Duration
	}{{"picture", 784, rowEvery}, {"table", 32, rowEvery}, {"passed", 32, 0}} {
		b.Run(c.name, func(b *testing.B) {
			s := serve(b, 1, normal, setting{width: c.width, rows: 100})
			a, begin := s.answer(normal, 1), time.Now()
			s.clock = func() time.Duration { return s.now + time.Since(begin) }
			for b.Loop() {
				s.now += c.pace
				s.Saw(a)
			}
		})
	}
}
