package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"net"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"
)

// mayCapture reports whether this process may capture packets.
func mayCapture() bool {
	fd, err := packetSocket()
	if err == nil {
		_ = unix.Close(fd)
	}
	return err == nil
}

func packetSocket() (int, error) {
	const network = unix.ETH_P_ALL<<8&0xff00 | unix.ETH_P_ALL>>8 // in network order
	lo, err := net.InterfaceByName("lo")
	if err != nil {
		return -1, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, network)
	if err != nil {
		return -1, err
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20) // a small buffer may drop packets
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: network, Ifindex: lo.Index}); err != nil {
		_ = unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// heard TEXT COMMAND... runs a command, which must succeed, and checks that a loopback packet contained TEXT while
// it ran. With !, it checks that no packet did. Packets are not stored, so unrelated loopback traffic uses no
// memory.
func heard(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: [!] heard TEXT COMMAND...")
	}
	fd, err := packetSocket()
	ts.Check(err)
	defer func() { _ = unix.Close(fd) }()
	// The mark is sent after the command exits, and ends the capture.
	mark := []byte(rand.Text())
	marks, err := net.ListenPacket("udp", "127.0.0.1:0")
	ts.Check(err)
	defer marks.Close()
	packets := 0
	ended := make(chan error, 1)
	go func() {
		b := make([]byte, 128<<10)
		for {
			n, _, err := unix.Recvfrom(fd, b, 0)
			switch {
			case errors.Is(err, unix.EINTR):
			case err != nil || bytes.Contains(b[:n], mark):
				ended <- err
				return
			case bytes.Contains(b[:n], []byte(args[0])):
				packets++
			}
		}
	}()
	failed := ts.Exec(args[1], args[2:]...)
	for waiting := true; waiting; {
		_, err := marks.WriteTo(mark, marks.LocalAddr())
		ts.Check(err)
		select {
		case err := <-ended:
			ts.Check(err)
			waiting = false
		case <-time.After(50 * time.Millisecond): // heavy traffic may drop the mark
		}
	}
	ts.Check(failed)
	if packets > 0 == neg {
		ts.Fatalf("%q was in %d packets", args[0], packets)
	}
}
