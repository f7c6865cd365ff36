//go:build !linux

package server

import "net"

// refuse would stop l from starting new TCP handshakes during shutdown. It does nothing here: refuse and waiting
// are implemented only on Linux.
func refuse(*net.TCPListener) {}

func waiting(*net.TCPListener) bool { return false }
