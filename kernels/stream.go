package kernels

// leastStreamed is the smallest copy for which Stream bypasses the caches.
const leastStreamed = 4 << 10

// Stream copies src to dst with non-temporal stores, for data that another core will read. dst must be at least as
// long as src. An ordinary copy would leave the data in the writer's cache, which on some CPUs is several times
// slower for other cores to read than main memory.
func Stream(dst, src []byte) {
	if len(src) < leastStreamed {
		copy(dst, src)
		return
	}
	active.stream(dst[:len(src)], src)
}

func plainCopy(dst, src []byte) { copy(dst, src) }
