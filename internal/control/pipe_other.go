//go:build !unix

package control

// PipeID returns "", because launchers don't pass pipes on this operating system.
func PipeID(int) string { return "" }
