package tokens

// queue has the merges that are possible in a word: the lowest rank first, and of those the leftmost.
// One heap for a word of megabytes would miss the cache at each step. So its merges wait in a list
// for each rank, and enter the heap when that rank's turn has come.
type queue struct {
	heap  heap
	later [][]int32 // places, by rank; nil for a short word
	turn  int       // merges of lower ranks go to the heap
}

func (q *queue) push(rank, at int32) {
	if q.later != nil && int(rank) >= q.turn {
		q.later[rank] = append(q.later[rank], at)
	} else {
		q.heap = q.heap.push(pair(rank, at))
	}
}

// pop is the next merge, whose rank is none after the last.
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

// heap has its least number first. container/heap would allocate for each.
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
