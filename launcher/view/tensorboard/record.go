package tensorboard

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/gorun-ml/gorun/internal/control"
)

// An event file is a sequence of records, each holding an Event from TensorFlow's event.proto:
//
//	length (uint64), its masked CRC32C, the message, its masked CRC32C
//
// Fields are encoded by hand, by number, so that a training-only binary links no protobuf library. Comments give
// the field names.

// A message is an encoded protocol buffer, built by appending fields.
type message []byte

// The wire types of fields.
const varint, fixed64, delimited, fixed32 = 0, 1, 2, 5

func (m message) key(field, wire int) message { return binary.AppendUvarint(m, uint64(field<<3|wire)) }

func (m message) whole(field, n int) message {
	return binary.AppendUvarint(m.key(field, varint), uint64(n))
}

func (m message) float(field int, x float32) message {
	return binary.LittleEndian.AppendUint32(m.key(field, fixed32), math.Float32bits(x))
}

func (m message) double(field int, x float64) message {
	return binary.LittleEndian.AppendUint64(m.key(field, fixed64), math.Float64bits(x))
}

func (m message) text(field int, s string) message {
	return append(binary.AppendUvarint(m.key(field, delimited), uint64(len(s))), s...)
}

func (m message) inner(field int, inner message) message {
	return append(binary.AppendUvarint(m.key(field, delimited), uint64(len(inner))), inner...)
}

// Field numbers of the payload variants in TensorFlow's Event message.
const (
	fileVersion = 3
	summary     = 5
	sessionLog  = 7
)

// sessionStart returns a SessionLog with status START. Readers discard the data that they have for its step and
// later steps.
func sessionStart() message { return message{}.whole(1, 1) }

// appendEvent appends one TensorFlow Event, framed as an event file record, to file. t is the wall time in Unix
// seconds, and the parameter what is the field number under which content is stored.
func appendEvent(file []byte, t float64, step int, what int, content message) []byte {
	const header = 8 + 4
	at := len(file)
	file = append(file, make([]byte, header)...)
	file = message(file).double(1, t).whole(2, step).inner(what, content) // wall_time, step
	binary.LittleEndian.PutUint64(file[at:], uint64(len(file)-at-header))
	binary.LittleEndian.PutUint32(file[at+8:], maskedCRC(file[at:at+8]))
	return binary.LittleEndian.AppendUint32(file, maskedCRC(file[at+header:]))
}

func maskedCRC(p []byte) uint32 {
	crc := crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli))
	return (crc>>15 | crc<<17) + 0xa282ead8
}

// withScalar appends a scalar value to m, an encoded TensorBoard Summary.
func (m message) withScalar(tag string, x float32) message {
	var room [128]byte
	return m.inner(1, message(room[:0]).text(1, tag).float(2, x)) // value: tag, simple_value
}

// withHistogram appends a histogram to m, an encoded TensorBoard Summary.
func (m message) withHistogram(tag string, h control.Histogram) message {
	var limits, counts message
	total := 0.0
	for i, n := range h.Counts {
		limit := h.Min + (h.Max-h.Min)*float64(i+1)/control.Bins
		limits = binary.LittleEndian.AppendUint64(limits, math.Float64bits(limit))
		counts = binary.LittleEndian.AppendUint64(counts, math.Float64bits(float64(n)))
		total += float64(n)
	}
	// min, max, num, sum, sum_squares, bucket_limit, bucket
	histo := message{}.double(1, h.Min).double(2, h.Max).double(3, total).double(4, h.Sum).double(5, h.Squares).inner(6, limits).inner(7, counts)
	return m.inner(1, message{}.text(1, tag).inner(5, histo))
}

// withText appends Markdown text to m, an encoded TensorBoard Summary.
func (m message) withText(tag, markdown string) message {
	const dtString = 7
	return m.withPlugin(tag, "text", nil, message{}.whole(1, dtString).text(8, markdown)) // dtype, string_val
}

// withPlugin appends a tensor to m, an encoded TensorBoard Summary, with metadata for the named TensorBoard plugin.
func (m message) withPlugin(tag, plugin string, content, tensor message) message {
	metadata := message{}.inner(1, message{}.text(1, plugin).inner(2, content)) // plugin_data: plugin_name, content
	return m.inner(1, message{}.text(1, tag).inner(8, tensor).inner(9, metadata))
}
