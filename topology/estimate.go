package topology

import (
	"math"
	"time"
)

// Estimate predicts the run time of algorithm a on world w under cost model l. bytes is the size of the operation's
// data (buffer 0 of the plans), which is split evenly into chunks.
func Estimate(w World, a Algorithm, bytes int64, l Links) time.Duration {
	return duration(simulate(w, a, bytes, l, math.Inf(1)))
}

// EstimatePlans is like [Estimate] for existing plans. The plans must pass [Verify].
func EstimatePlans(w World, plans []Plan, bytes int64, l Links) time.Duration {
	return duration(newTimeline(w, plans, bytes, l).run(math.Inf(1)))
}
