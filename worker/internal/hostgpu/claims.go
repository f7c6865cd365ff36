package hostgpu

import (
	"errors"
	"fmt"
	"math/bits"
	"net"
	"syscall"
)

// A rank claims a GPU by binding an abstract Unix socket that is named after the GPU and a slot number. Binding is
// atomic, needs no directory that users share, and ends with the process however that ends.

// Slots is the set of a GPU's occupied slots at one moment.
type Slots uint64

const maxSlots = 64

func slotAddress(gpu string, slot int) string { return fmt.Sprintf("@gorun/gpu/%s/%d", gpu, slot) }

// Occupied returns the occupied slots of the GPU with the given ID.
func Occupied(gpu string) (s Slots) {
	for slot := range maxSlots {
		if conn, err := net.Dial("unixgram", slotAddress(gpu, slot)); err == nil {
			conn.Close()
			s |= 1 << slot
		}
	}
	return s
}

// Count returns the number of ranks in s.
func (s Slots) Count() int { return bits.OnesCount64(uint64(s)) }

// A Claim occupies a slot of a GPU. The zero value occupies none.
type Claim struct{ socket net.PacketConn }

// TryClaim occupies the first slot that is free in seen. It reports false if another rank has taken that slot since,
// so that the caller's choice is out of date. If all slots are occupied or sockets are forbidden, it succeeds without
// a record, because that is no reason to refuse training.
func TryClaim(gpu string, seen Slots) (Claim, bool) {
	slot := bits.TrailingZeros64(^uint64(seen))
	if slot == maxSlots {
		return Claim{}, true
	}
	socket, err := net.ListenPacket("unixgram", slotAddress(gpu, slot))
	return Claim{socket}, !errors.Is(err, syscall.EADDRINUSE)
}

// Release frees the slot.
func (c *Claim) Release() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}
