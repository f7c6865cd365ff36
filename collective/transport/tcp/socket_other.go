//go:build !linux

package tcp

import (
	"net"
	"time"
)

// setUserTimeout does nothing on this system. TCP keep-alive still detects an unresponsive peer, but later.
func setUserTimeout(*net.TCPConn, time.Duration) error { return nil }

// setCongestion does nothing on this system.
func setCongestion(*net.TCPConn, string) error { return nil }
