package probe

// The kinds of measurement. Those that estimate a bandwidth are taken at several message or buffer sizes.
const (
	local    = iota // half a round trip between two ranks of a host
	burst           // interval between small messages in a one-way burst
	together        // every rank of a host concurrently sends to the next
	outward         // the ranks of every host concurrently send to the next host
	lone            // the largest outward size, over one connection per rank
	folding         // a local reduction on one rank
	summing         // a shared-memory sum on one host; the smallest size measures only synchronization
	copying         // concurrent copies in main memory, if the ranks share no memory
	cached          // concurrent copies that fit in the cache
	remote          // half a round trip between hosts; the first of maxRounds kinds
	kinds    = remote + maxRounds
)

// maxRounds limits the number of other hosts to which the probe measures each host's link.
const maxRounds = 4

// tinyBytes is the size of the smallest message.
const tinyBytes = 4

// sizes lists the message or buffer sizes in bytes for each kind of measurement, in ascending order.
var sizes = [kinds][]int{
	local:      {tinyBytes, 4 << 10, 64 << 10, 256 << 10, 1 << 20},
	burst:      {tinyBytes},
	together:   {64 << 10, 256 << 10, 1 << 20},
	outward:    {256 << 10, 1 << 20}, // traffic shapers let shorter bursts through at full speed
	lone:       {256 << 10, 1 << 20},
	folding:    {32 << 10, 128 << 10},
	summing:    {tinyBytes, 32 << 10, 128 << 10, 2 << 20, 8 << 20, 32 << 20, 64 << 20}, // total over all ranks
	copying:    {8 << 20, 16 << 20},                                                    // total over all ranks
	cached:     {64 << 10, 256 << 10},
	remote:     {tinyBytes, 4 << 10, 64 << 10, 256 << 10},
	remote + 1: {tinyBytes, 4 << 10, 64 << 10, 256 << 10},
	remote + 2: {tinyBytes, 4 << 10, 64 << 10, 256 << 10},
	remote + 3: {tinyBytes, 4 << 10, 64 << 10, 256 << 10},
}

// maxSizes is the maximum number of sizes per kind of measurement.
const maxSizes = 7

// times holds one rank's measured times in seconds, indexed by kind of measurement and size. An entry is 0 if the
// rank did not take that measurement.
type times [kinds][maxSizes]float64

// timesBytes is the length of times on the wire.
const timesBytes = 8 * kinds * maxSizes

// share returns one rank's part of sizes[kind][i], rounded down to 64 bytes, for measurements whose size is a total
// over all ranks of a host.
func share(kind, i, ranks int) int { return sizes[kind][i] / ranks &^ 63 }
