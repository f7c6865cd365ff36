package collective

import "testing"

// TestTrial simulates a machine whose faster copy method changes from round to round.
func TestTrial(t *testing.T) {
	var tr trial
	for round, faster := range []bool{true, false, false, true} { // whether bypassing the caches is faster
		ways := map[bool]int{}
		for i := range trialPeriod {
			past, trying := tr.next()
			ways[past]++
			if trying != (i < 2*tries) {
				t.Fatalf("round %d: operation %d is tried: %t", round, i, trying)
			}
			if !trying && past != faster {
				t.Fatalf("round %d: operation %d goes past the caches: %t, want the faster way", round, i, past)
			}
			took := 2.0
			if past == faster {
				took = 1
			}
			if i < 2 { // noisy measurements
				took *= 10
			}
			if trying {
				tr.add(past, took)
			}
		}
		if slow := ways[!faster]; slow != tries {
			t.Errorf("round %d: %d of %d operations went the slower way, want %d", round, slow, trialPeriod, tries)
		}
	}
}
