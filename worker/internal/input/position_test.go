package input

import "testing"

// TestScaledBatchUsesEverySampleOnce changes the number of ranks at regular intervals.
func TestScaledBatchUsesEverySampleOnce(t *testing.T) {
	p := Sampling{Samples: 53, Batch: 2, Epochs: 5, Seed: 4, ScaleBatch: true}
	for _, worlds := range [][]int{{1, 2, 3, 4}, {7, 1}, {2, 2, 30, 1, 5}} {
		for every := 1; every < 9; every++ {
			var from Position
			var want struct{ epoch, used int } // the expected progress
			used := map[int]int{}
			for step := 0; want.epoch < p.Epochs; step++ {
				size := worlds[step/every%len(worlds)]
				from = p.Resized(from, step, size, 0)
				s := NewShares(p, from, nil)
				epoch, at, done := p.Find(from, step, size)
				if epoch != want.epoch || at != want.used || (done == 0) != (at == 0) {
					t.Fatalf("worlds %v, %d steps each: step %d begins in epoch %d after %d samples (step %d), want %d after %d", worlds, every, step, epoch, at, done, want.epoch, want.used)
				}
				weight := 0
				for rank := range size {
					share := s.Step(step, rank, size)
					for _, sample := range share.Samples {
						used[sample]++
					}
					weight += len(share.Samples)
				}
				if want.used += p.Batch * size; want.used >= p.Samples {
					want.epoch, want.used = want.epoch+1, 0
				}
				if ends := done+1 == p.StepsInEpoch(from, epoch, size); ends != (want.used == 0) {
					t.Fatalf("step %d of %d in its epoch, and %d samples are used", done+1, p.StepsInEpoch(from, epoch, size), want.used)
				}
				if over := step+1 == p.Total(from, size); over != (want.epoch == p.Epochs) {
					t.Fatalf("step %d of %d, and epoch %d is next", step+1, p.Total(from, size), want.epoch)
				}
				if want.used > 0 {
					continue
				}
				for sample := range p.Samples {
					if used[sample] != epoch+1 {
						t.Fatalf("sample %d was used %d times in %d epochs", sample, used[sample], epoch+1)
					}
				}
			}
		}
	}
}
