package topology

// pieceUnit is the granularity, in bytes, of the pieces (frames) that a message is split into. Only the last piece
// of a message may be unaligned.
const pieceUnit = 4 << 10

// Piece returns the size of the frames that a message of the given length is split into, up to a maximum frame size
// (most). It aims for two frames, so that the link carries the second while the first is reduced and forwarded. The
// result is at least half the maximum, because smaller frames are not worth their overhead.
func Piece(bytes, most int64) int64 {
	half := ((bytes+1)/2 + pieceUnit - 1) / pieceUnit * pieceUnit
	return min(max(half, most/2), most)
}

// pieces returns the number of pieces (frames) that a message of the given size is split into, and the sizes of the
// first and the last piece.
func (l *Links) pieces(bytes int64) (n float64, first, last int64) {
	if l.PieceBytes <= 0 {
		return 1, bytes, bytes
	}
	p := Piece(bytes, l.PieceBytes)
	if bytes <= p {
		return 1, bytes, bytes
	}
	count := (bytes + p - 1) / p
	return float64(count), p, bytes - (count-1)*p
}

// send simulates the next send of track n, one of a rank's sequences of steps. The argument now is the earliest
// time at which the message's first frame may leave.
func (t *timeline) send(n int32, now float64) {
	c, track, l := &t.progress[n], &t.tracks[n], t.links
	k := track.lo + c.sends
	m := &t.moves[k]
	link := t.costs[m.link]
	pieces, first, last := l.pieces(m.out)
	latency, slow := float64(link.Latency), max(gap(link.GBps), gap(l.CopyGBps))
	takes := pieces*float64(l.Overhead) + transferNs(m.out, l.CopyGBps)
	src, dst := t.host[track.rank], t.host[m.to]

	began := t.work(src, now, takes)
	start := began + float64(l.Overhead)
	var end, head, tail float64
	if !m.far {
		slow = max(slow, gap(l.HostGBps))
		start = max(start, t.bus[src])
		t.bus[src] = start + transferNs(m.out, l.HostGBps)
		end = max(t.bus[src], began+takes, start+transferNs(m.out, link.GBps))
	} else {
		slow = max(slow, gap(l.NICGBps))
		start = max(start, t.out[src])
		t.out[src] = start + transferNs(m.out, l.NICGBps)
		end = max(t.out[src], began+takes, start+transferNs(m.out, link.GBps))
	}
	if m.exact && pieces > 1 {
		end = max(end, t.done[m.behind].tail+float64(l.Overhead)+float64(last)*slow)
	}
	head, tail = start+latency+float64(first)*slow, end+latency
	if m.far {
		queued := start + latency // when the earlier messages have cleared the links
		if m.farthest {
			src, dst := t.rack[track.rank], t.rack[m.to]
			queued = max(queued, t.up[src], t.down[dst])
			t.up[src] = max(t.up[src], start) + transferNs(m.out, l.RackGBps)
			t.down[dst] = max(t.down[dst], start) + transferNs(m.out, l.RackGBps)
			tail = max(tail, t.up[src]+latency, t.down[dst]+latency)
		}
		queued = max(queued, t.in[dst])
		t.in[dst] = max(t.in[dst], start+latency) + transferNs(m.out, l.NICGBps)
		tail = max(tail, t.in[dst])
		head = min(tail, max(head, queued+float64(first)*slow))
	}
	if track.inline { // the kernel buffers small messages
		end = began + takes
	}
	t.recordStart(k, 0, began)
	t.sent[k], c.sendsFree = end, end
	c.sends++
	c.sending, c.receiving = ready, c.receiving.free(blocked)
	t.last = max(t.last, end)
	t.wake(n)
	if to := t.first[m.to] + n - t.first[track.rank]; to < t.first[m.to+1] {
		b := &t.progress[to]
		b.inbox = append(b.inbox, arrival{m.key, interval{head, tail}})
		if b.receiving == blocked {
			b.receiving = ready
			t.runnable = append(t.runnable, to)
		}
	}
}

// take simulates the next receive of track n. The argument now is the time at which the message's first frame has
// arrived and can be reduced or stored.
func (t *timeline) take(n int32, now float64) {
	c, track, l := &t.progress[n], &t.tracks[n], t.links
	k := track.lo + c.recvs
	m := &t.moves[k]
	pieces, first, last := l.pieces(m.in)
	slow := gap(l.CopyGBps)
	if m.reduce {
		slow += gap(l.FoldGBps)
	}
	if m.apart && !track.inline {
		slow += gap(l.CopyGBps) // extra copy through scratch memory
	}
	overhead := float64(l.Overhead)
	takes := pieces*overhead + float64(m.in)*slow
	began := t.work(t.host[track.rank], now, takes)
	done := interval{
		head: began + overhead + float64(first)*slow,
		tail: max(began+takes, c.taking.tail+overhead+float64(last)*slow),
	}
	if m.apart && c.sends > c.recvs {
		done.tail = max(done.tail, t.sent[k]) // the data must be sent before it is reduced into
	}
	if pieces == 1 {
		done.head = done.tail
	}
	t.recordStart(k, 1, began)
	t.done[k], c.recvsFree = done, done.tail
	c.recvs++
	c.receiving, c.sending = ready, c.sending.free(blocked)
	t.last = max(t.last, done.tail)
	t.wake(n)
}
