package main

// stream emits a copy that uses non-temporal stores.
func (w *writer) stream() {
	w.Begin("stream", "func(dst, src *byte, n int)", "copies n bytes, a multiple of 64, to a 64-byte aligned dst, bypassing the caches.")
	dst, src := w.pointer("dst", streamed), w.pointer("src", streamed)
	w.loop(streamed, []pointer{dst, src}, func(i int) {
		for k := 0; k < streamed; k += w.Width {
			w.VMOVNTPS(w.load(src.at(i).Offset(k)), dst.at(i).Offset(k))
		}
	})
	w.SFENCE() // make the stores visible before any later notification
	w.End()
}

// streamed is the number of bytes per copy step: one cache line.
const streamed = 64
