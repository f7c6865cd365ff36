package serving

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
)

// Strings decodes the data of a BYTES tensor.
func Strings(data []byte) (texts []string, err error) {
	for len(data) > 0 {
		if len(data) < 4 || uint64(len(data)-4) < uint64(binary.LittleEndian.Uint32(data)) {
			return texts, errors.New("a string is truncated")
		}
		end := 4 + int(binary.LittleEndian.Uint32(data))
		texts, data = append(texts, string(data[4:end])), data[end:]
	}
	return texts, nil
}

// AppendString appends a length-prefixed string to the data of a BYTES tensor.
func AppendString(data []byte, text string) []byte {
	return append(binary.LittleEndian.AppendUint32(data, uint32(len(text))), text...)
}

// Count returns the number of elements of type t in data, or -1 if the last element is truncated.
func (t Type) Count(data []byte) int {
	if t == BYTES {
		n := 0
		for ; len(data) > 0; n++ {
			if len(data) < 4 || uint64(len(data)-4) < uint64(binary.LittleEndian.Uint32(data)) {
				return -1
			}
			data = data[4+binary.LittleEndian.Uint32(data):]
		}
		return n
	}
	size := t.Bytes()
	if size == 0 || len(data)%size != 0 {
		return -1
	}
	return len(data) / size
}

// Want returns, for error messages, the expected size of the given number of elements: a byte count, or "N strings"
// for BYTES.
func (t Type) Want(elements int64) string {
	if t == BYTES {
		return fmt.Sprintf("%d strings", elements)
	}
	return strconv.FormatInt(elements*int64(t.Bytes()), 10)
}
