package images

import (
	"bytes"
	"encoding/binary"
	"image"

	"github.com/gorun-ml/gorun/worker/data"
)

// orientation is an EXIF orientation. It maps the pixel that a viewer shows at (x, y) to the stored image: first
// swap x and y if transposed is set, then mirror the stored axes.
type orientation struct{ transposed, mirrorX, mirrorY bool }

// orientations maps the values of EXIF tag 274 to orientations. The value 1 is upright.
var orientations = map[uint32]orientation{
	2: {mirrorX: true},
	3: {mirrorX: true, mirrorY: true},
	4: {mirrorY: true},
	5: {transposed: true},
	6: {transposed: true, mirrorY: true},
	7: {transposed: true, mirrorX: true, mirrorY: true},
	8: {transposed: true, mirrorX: true},
}

// cover resizes and center-crops an image that is stored in orientation o, and writes it upright to the destination
// slice. It resizes before it rotates, which is cheaper because the resized image has far fewer pixels than a
// photograph.
func (o orientation) cover(to []float32, shape data.Image, picture image.Image) {
	if o == (orientation{}) {
		cover(to, shape, picture)
		return
	}
	stored, scaled := shape, make([]float32, len(to))
	if o.transposed {
		stored.Width, stored.Height = shape.Height, shape.Width
	}
	cover(scaled, stored, picture)
	for i := range to {
		x, y, channel := i%shape.Width, i/shape.Width%shape.Height, i/(shape.Width*shape.Height)
		if o.transposed {
			x, y = y, x
		}
		if o.mirrorX {
			x = stored.Width - 1 - x
		}
		if o.mirrorY {
			y = stored.Height - 1 - y
		}
		to[i] = scaled[(channel*stored.Height+y)*stored.Width+x]
	}
}

// exifHeader precedes the EXIF data in a JPEG. Some programs write it in other formats too.
const exifHeader = "Exif\x00\x00"

// orientationOf returns the orientation of a file in one of image.Decode's formats. Like image viewers, it treats
// an image with corrupt metadata as upright.
func orientationOf(file []byte, format string) orientation {
	var exif []byte
	switch format {
	case "jpeg":
		exif = jpegEXIF(file)
	case "png":
		exif = pngEXIF(file)
	case "webp":
		exif = webpEXIF(file)
	case "tiff":
		exif = file
	}
	return orientations[orientationTag(bytes.TrimPrefix(exif, []byte(exifHeader)))]
}

// span returns b[from:to], clamped to the length of b.
func span(b []byte, from, to uint64) []byte {
	to = min(to, uint64(len(b)))
	return b[min(from, to):to]
}

// skip returns b without its first n bytes, or an empty slice if b is shorter.
func skip(b []byte, n uint64) []byte { return span(b, n, uint64(len(b))) }

// jpegEXIF returns the EXIF data of a JPEG file, or nil. It scans the segments before the pixel data, each of which
// starts with 0xFF, a marker and its length.
func jpegEXIF(file []byte) []byte {
	const app1, startOfScan = 0xE1, 0xDA
	for rest := skip(file, 2); len(rest) >= 4; {
		if rest[0] != 0xFF || rest[1] == 0xFF || rest[1] == 0 { // filler between segments
			rest = rest[1:]
			continue
		}
		end := 2 + uint64(binary.BigEndian.Uint16(rest[2:]))
		switch body := span(rest, 4, end); {
		case rest[1] == startOfScan:
			return nil
		case rest[1] == app1 && bytes.HasPrefix(body, []byte(exifHeader)):
			return body
		}
		rest = skip(rest, end)
	}
	return nil
}

// pngEXIF returns the EXIF data of a PNG file, or nil. It scans the chunks, each of which consists of a length, a
// type, data and a checksum.
func pngEXIF(file []byte) []byte {
	for rest := skip(file, 8); len(rest) >= 8; {
		end := 8 + uint64(binary.BigEndian.Uint32(rest))
		if string(rest[4:8]) == "eXIf" {
			return span(rest, 8, end)
		}
		rest = skip(rest, end+4)
	}
	return nil
}

// webpEXIF returns the EXIF data of a WebP file, or nil. It scans the RIFF chunks, each of which consists of a
// type, a length, and data padded to an even length.
func webpEXIF(file []byte) []byte {
	for rest := skip(file, 12); len(rest) >= 8; {
		end := 8 + uint64(binary.LittleEndian.Uint32(rest[4:]))
		if string(rest[:4]) == "EXIF" {
			return span(rest, 8, end)
		}
		rest = skip(rest, end+end%2)
	}
	return nil
}

// orientationTag returns the orientation in the first directory of a TIFF structure, or 0. An entry has 12 bytes:
// tag, type, count and value.
func orientationTag(tiff []byte) uint32 {
	const tag, typeLong, entryBytes = 274, 4, 12
	if len(tiff) < 8 {
		return 0
	}
	var order binary.ByteOrder = binary.BigEndian
	if tiff[0] == 'I' {
		order = binary.LittleEndian
	}
	directory := skip(tiff, uint64(order.Uint32(tiff[4:])))
	if len(directory) < 2 {
		return 0
	}
	entries := span(directory, 2, 2+entryBytes*uint64(order.Uint16(directory)))
	for ; len(entries) >= entryBytes; entries = entries[entryBytes:] {
		switch {
		case order.Uint16(entries) != tag:
		case order.Uint16(entries[2:]) == typeLong:
			return order.Uint32(entries[8:])
		default:
			return uint32(order.Uint16(entries[8:]))
		}
	}
	return 0
}
