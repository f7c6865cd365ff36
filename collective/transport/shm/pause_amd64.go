package shm

// pause executes the PAUSE instruction, which tells the CPU that the caller is in a spin loop.
func pause()
