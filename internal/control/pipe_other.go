//go:build !unix

package control

// PipeID returns "": no launcher passes pipes on this system.
func PipeID(int) string { return "" }
