package topology

// ranksPerServer is how many ranks share one parameter server, unless that would need more
// than one server per host.
const ranksPerServer = 4

// ParameterServer is the all-reduce of a parameter server (Li et al. 2014, "Scaling Distributed
// Machine Learning with the Parameter Server"). The data is cut into one shard per server.
// Every rank pushes each shard to its server, the server adds them up, and every rank pulls the
// sums. Ranks that are not servers never talk to each other.
//
// There is one server per 4 ranks, rounded up, and at most one per host, because the servers of
// a host would share its link. A server is the first rank of its host and trains like any other.
//
// With n ranks, s servers and b bytes, a server receives (n-1)·b/s bytes and sends as many, and
// its link limits the operation. Direct is the special case s = n.
func ParameterServer(w World, rank int) Plan {
	g := w.group(rank)
	shards, servers := serverShards(w)
	mine := shards[rank]
	var pushes, pulls []Step
	// Round k pairs each rank with the k-th after it and the k-th before it, as Direct does, so
	// servers can push to each other without a deadlock.
	for k := 1; k < g.size(); k++ {
		to, from := g.at(g.me+k), g.at(g.me-k)
		pushes = appendExchange(pushes, to, shards[to], from, mine, true)
		pulls = appendExchange(pulls, to, mine, from, shards[from], false)
	}
	return single(w, rank, servers, append(pushes, pulls...))
}

// serverShards chooses the ranks that act as parameter servers, spread evenly over the hosts, and returns their
// number. shards[r] is the shard that rank r serves, or None if r is not a server.
func serverShards(w World) (shards []int, servers int) {
	hosts := w.ByHost()
	servers = min(len(hosts), (w.Size()+ranksPerServer-1)/ranksPerServer)
	shards = make([]int, w.Size())
	for rank := range shards {
		shards[rank] = None
	}
	for shard := range servers {
		shards[hosts[shard*len(hosts)/servers][0]] = shard
	}
	return shards, servers
}

// appendExchange appends a step that sends the shard numbered out to one rank (to) and receives the shard numbered
// in from another (from). Either shard may be None.
func appendExchange(steps []Step, to, out, from, in int, reduce bool) []Step {
	if out == None && in == None {
		return steps
	}
	step := Step{SendTo: None, RecvFrom: None}
	if out != None {
		step.SendTo, step.Send = to, Span{0, out, out + 1}
	}
	if in != None {
		step.RecvFrom, step.Recv, step.Reduce = from, Span{0, in, in + 1}, reduce
	}
	return append(steps, step)
}
