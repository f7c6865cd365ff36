//go:build !linux

package main

// adoptOrphans does nothing, because only Linux has subreapers. A step's process group is still killed.
func adoptOrphans() error { return nil }

func listChildren() []int { return nil }
