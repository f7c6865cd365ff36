package tokens

// queue is a priority queue of the possible BPE merges in a word. They are ordered by rank, which is the merge
// rule's priority, and then by position. A single heap for a multi-megabyte word would miss the cache at every
// step. The merges of a long word are therefore kept in one list per rank, and move to the heap when their rank is
// reached.
type queue struct {
	heap  heap
	later [][]int32 // positions, by rank; nil for a short word
	turn  int       // merges of lower ranks go to the heap
}

func (q *queue) push(rank, at int32) {
	if q.later != nil && int(rank) >= q.turn {
		q.later[rank] = append(q.later[rank], at)
	} else {
		q.heap = q.heap.push(pair(rank, at))
	}
}

// pop removes the next merge and returns its priority (rank) and position. Both are -1 (the constant none) if the
// queue is empty.
func (q *queue) pop() (rank, at int32) {
	for ; len(q.heap) == 0; q.turn++ {
		if q.turn == len(q.later) {
			return none, none
		}
		for _, at := range q.later[q.turn] {
			q.heap = q.heap.push(pair(int32(q.turn), at))
		}
		q.later[q.turn] = nil
	}
	least := q.heap[0]
	q.heap = q.heap.pop()
	return int32(least >> 32), int32(least)
}

// heap is a min-heap. container/heap would allocate for each element.
type heap []uint64

func (h heap) push(x uint64) heap {
	h = append(h, x)
	i := len(h) - 1
	for ; i > 0 && h[(i-1)/2] > x; i = (i - 1) / 2 {
		h[i] = h[(i-1)/2]
	}
	h[i] = x
	return h
}

func (h heap) pop() heap {
	n, i := len(h)-1, 0
	for child := 1; child < n; i, child = child, 2*child+1 {
		if h[child+1] < h[child] {
			child++
		}
		if h[n] <= h[child] {
			break
		}
		h[i] = h[child]
	}
	h[i] = h[n]
	return h[:n]
}
