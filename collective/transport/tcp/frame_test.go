package tcp

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A flipped bit anywhere in a frame's header, or in a control message's payload, is reported.
func TestEveryFlippedBitOfAMessageIsDetected(t *testing.T) {
	body := []byte("out of memory")
	var head [headerBytes]byte
	(&header{kind: kindAbort, flags: flagSum, length: uint64(len(body))}).encode(&head)
	frame := binary.LittleEndian.AppendUint32(slices.Concat(head[:], body), crc32.Checksum(body, castagnoli))
	if _, got, err := readMessage(bytes.NewReader(frame)); err != nil || !bytes.Equal(got, body) {
		t.Fatalf("the intact message is %q: %v", got, err)
	}
	for bit := range 8 * len(frame) {
		damaged := slices.Clone(frame)
		damaged[bit/8] ^= 1 << (bit % 8)
		if _, _, err := readMessage(bytes.NewReader(damaged)); !errors.Is(err, transport.ErrCorrupt) {
			t.Errorf("bit %d of byte %d flipped: got %v, want ErrCorrupt", bit%8, bit/8, err)
		}
	}
}
