//go:build !darwin

package ram

// hostFree returns how many bytes the host can provide without swapping, or 0 if unknown.
func hostFree() uint64 { return Info("MemAvailable") }
