package trees

import "testing"

// BenchmarkRound grows trees of depth 6, on one rank. The bins are a part of the time.
func BenchmarkRound(b *testing.B) {
	for name, s := range map[string]shape{"long": {Logistic, 1_000_000, 28, false}, "wide": {Logistic, 60_000, 784, false}} {
		b.Run(name, func(b *testing.B) {
			m := s.make(1)
			b.ResetTimer()
			alone(b, m, Options{Trees: b.N})
		})
	}
}
