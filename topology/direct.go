package topology

// direct is the reduce-scatter and all-gather of the Direct all-reduce. It sends every block of the data straight
// to the rank that reduces it, and every reduced block straight to all ranks. Nothing is forwarded, so no send
// waits for another rank's reduction. Each phase costs one latency, but needs a message to every peer.
var direct = phases{group.directReduceScatter, group.directAllGather}

// Direct is an all-reduce in which every rank exchanges data with every other, without forwarding. It suits small
// messages and few ranks.
func Direct(w World, rank int) Plan { return direct.allReduce(w, rank) }

// DirectReduceScatter is a reduce-scatter in which every rank sends chunk r straight to rank r.
func DirectReduceScatter(w World, rank int) Plan {
	g := w.group(rank)
	return single(w, rank, w.Size(), g.directReduceScatter(g.own()))
}

// DirectAllGather is an all-gather in which every rank sends its chunk straight to all other ranks.
func DirectAllGather(w World, rank int) Plan {
	g := w.group(rank)
	return single(w, rank, w.Size(), g.directAllGather(g.own()))
}

// Exchange is the pairwise-exchange all-to-all (Thakur et al. 2005, §4.3). In step k, each rank sends to the rank k
// places after it and receives from the rank k places before it. No rank receives from two peers in the same step.
func Exchange(w World, rank int) Plan {
	g := w.group(rank)
	steps := make([]Step, 0, 2*g.size())
	for k := 1; k < g.size(); k++ {
		to, from := g.at(g.me+k), g.at(g.me-k)
		steps = append(steps, Step{
			SendTo: to, Send: Span{0, to, to + 1},
			RecvFrom: from, Recv: Span{1, from, from + 1},
		})
	}
	return single(w, rank, w.Size(), steps)
}

// GatherTo returns a gather in which every rank sends its chunk straight to root. A tree would not help, since
// root's link must carry all the chunks anyway. Ranks other than root access only their own chunk.
func GatherTo(root int) Algorithm {
	return func(w World, rank int) Plan {
		var steps []Step
		for _, peer := range others(w, rank, root) {
			steps = append(steps, recv(peer, Span{0, peer, peer + 1}, false))
		}
		if rank != root {
			steps = append(steps, send(root, Span{0, rank, rank + 1}))
		}
		return single(w, rank, w.Size(), steps)
	}
}

// ScatterFrom returns a scatter in which root sends each rank its chunk directly. Ranks other than root access only
// their own chunk.
func ScatterFrom(root int) Algorithm {
	return func(w World, rank int) Plan {
		var steps []Step
		for _, peer := range others(w, rank, root) {
			steps = append(steps, send(peer, Span{0, peer, peer + 1}))
		}
		if rank != root {
			steps = append(steps, recv(root, Span{0, rank, rank + 1}, false))
		}
		return single(w, rank, w.Size(), steps)
	}
}

// others returns all other ranks if rank is the root, and nil otherwise.
func others(w World, rank, root int) []int {
	if rank != root {
		return nil
	}
	return w.orderFrom(root)[1:]
}

func (g group) directReduceScatter(b blocks) []Step {
	steps := make([]Step, 0, 2*g.size())
	for k := 1; k < g.size(); k++ {
		steps = append(steps, Step{
			SendTo: g.at(g.me + k), Send: b.at(g.wrap(g.me + k)),
			RecvFrom: g.at(g.me - k), Recv: b.at(g.me), Reduce: true,
		})
	}
	return steps
}

func (g group) directAllGather(b blocks) []Step {
	steps := make([]Step, 0, 2*g.size())
	for k := 1; k < g.size(); k++ {
		steps = append(steps, Step{
			SendTo: g.at(g.me + k), Send: b.at(g.me),
			RecvFrom: g.at(g.me - k), Recv: b.at(g.wrap(g.me - k)),
		})
	}
	return steps
}
