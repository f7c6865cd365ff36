package conv

import (
	"sync"
	"unsafe"
)

// Filters caches packed or Winograd-transformed filters. Use it only for filters that never change and whose memory
// is never reused. A cached filter takes up to 16/9 of its original size. Any number of workspaces may share one
// cache.
type Filters struct {
	mu   sync.Mutex
	made map[prepared][]float32
}

// prepared is the key of the Filters cache: a filter's address and shape, and whether it is transformed for the
// Winograd algorithm.
type prepared struct {
	filter      *float32
	in, out     int
	kh, kw      int
	groups      int
	byWinograds bool
}

// forward is like Forward, but reuses the packed form of filter if f has cached it, and caches it otherwise.
func (f *Filters) forward(w *Workspace, s Shape, x, filter, bias []float32, relu bool, out []float32) {
	key := prepared{unsafe.SliceData(filter), s.In, s.Out, s.KH, s.KW, s.Groups, fastest.suits(s)}
	f.mu.Lock()
	made := f.made[key]
	f.mu.Unlock()
	memory := w.filter
	w.filter, w.made, w.Filters = made, made != nil, nil
	defer func() { w.filter, w.made, w.Filters = memory, false, f }()
	Forward(w, s, x, filter, bias, relu, out)
	if made == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.made == nil {
			f.made = make(map[prepared][]float32)
		}
		f.made[key] = w.filter
	}
}
