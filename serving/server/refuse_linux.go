package server

import (
	"net"

	"golang.org/x/sys/unix"
)

// refuse blocks new connections but lets handshakes in progress complete. It attaches a socket filter that drops
// initial packets (SYN without ACK). If the filter cannot be attached, a client that connects between the last
// Accept and the closing of the listener is cut off.
func refuse(l *net.TCPListener) {
	const flags, syn, ack = 13, 0x02, 0x10 // offset of the flags in the TCP header, and their bits (RFC 9293)
	program := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: flags},
		{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: syn | ack},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: syn, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},         // drop the packet
		{Code: unix.BPF_RET | unix.BPF_K, K: 1<<32 - 1}, // accept the whole packet
	}
	if raw, err := l.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
		})
	}
}

// waiting reports whether a connection is ready to be accepted.
func waiting(l *net.TCPListener) (there bool) {
	if raw, err := l.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			there = n > 0
		})
	}
	return there
}
