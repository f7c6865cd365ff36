package rendezvous

import (
	"fmt"
	"hash/crc32"
)

// Survivors returns the emergency generation in which the live members of last, in their order, save a checkpoint
// after they have lost the launcher. It is never committed, and never trains, so several may exist at a time.
//
// Members that pass the same arguments get the same ID, and connect to each other. The ID exceeds that of every
// committed generation, and grows as live shrinks:
//
//	bit 62   bits 32-61: missing members   bits 0-31: checksum of last.ID and live
func Survivors(last Generation, live []Member) Generation {
	view := fmt.Append(nil, last.ID)
	for _, m := range live {
		view = fmt.Appendf(view, " %q", m.ID)
	}
	missing := uint64(len(last.Members) - len(live))
	return Generation{
		ID: 1<<62 | missing<<32 | uint64(crc32.ChecksumIEEE(view)), Members: live,
		Why: "the launcher is gone", Emergency: true,
	}
}
