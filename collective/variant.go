package collective

import "github.com/gorun-ml/gorun/topology"

// With returns a communicator for the same ranks that uses the named all-reduce algorithm for all message sizes.
// Like [Comm.Sub], it is collective: every rank must call it, and must close the result.
func (c *Comm) With(algorithm string) (*Comm, error) {
	o := c.options
	o.Lanes, o.Algorithm = 1, algorithm
	if err := new(selector).init(c.world, o.Links, algorithm, c.shares); err != nil {
		return nil, err
	}
	return c.join("communicator for "+algorithm, c.ranks, c.rank, c.world, o)
}

// Algorithm returns the name of the all-reduce algorithm that c uses for a vector of the given size.
func (c *Comm) Algorithm(bytes int) string {
	return algorithmName(c.choice.algorithm(allReduce, bytes))
}

// Algorithms returns the names that With accepts, in order of preference.
func (c *Comm) Algorithms() []string {
	var names []string
	if c.shares {
		names = append(names, sharedName)
	}
	for _, n := range topology.AlgorithmsFor(topology.AllReduce) {
		names = append(names, n.Name)
	}
	return names
}
