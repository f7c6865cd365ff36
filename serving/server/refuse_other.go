//go:build !linux

package server

import "net"

// refuse and waiting are implemented only on Linux.
func refuse(*net.TCPListener) {}

func waiting(*net.TCPListener) bool { return false }
