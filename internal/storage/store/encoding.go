package store

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"compress/zlib"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"fmt"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
)

// s3Checksums maps the headers in which S3 returns an object's checksum to their hash functions.
var s3Checksums = map[string]func() hash.Hash{
	"X-Amz-Checksum-Sha256":    sha256.New,
	"X-Amz-Checksum-Sha1":      sha1.New,
	"X-Amz-Checksum-Crc32":     func() hash.Hash { return crc32.NewIEEE() },
	"X-Amz-Checksum-Crc32c":    newCRC32C,
	"X-Amz-Checksum-Crc64nvme": func() hash.Hash { return crc64.New(crc64.MakeTable(0x9a6c9329ac4bc9b5)) },
}

// digestIn returns the hash function and the base64 checksum for a response's body. The hash is nil if there is no
// checksum.
func digestIn(resp *http.Response) (hash.Hash, string) {
	header := resp.Header
	// A checksum covers the stored bytes. Google reports how those are encoded. For other stores, a missing length
	// is the only sign that the data was transcoded in transit.
	sent, stored := cmp.Or(header.Get("Content-Encoding"), "identity"), header.Get("X-Goog-Stored-Content-Encoding")
	if stored != "" && stored != sent || stored == "" && resp.ContentLength < 0 {
		return nil, ""
	}
	for field := range strings.SplitSeq(strings.Join(header.Values("X-Goog-Hash"), ","), ",") {
		if sum, ok := strings.CutPrefix(strings.TrimSpace(field), "crc32c="); ok && sum != "" {
			return newCRC32C(), sum
		}
	}
	if sum := header.Get("Content-Md5"); sum != "" && header.Get("X-Ms-Blob-Type") != "" {
		return md5.New(), sum
	}
	for name, newHash := range s3Checksums {
		// A composite checksum, SUM-PARTS, is computed over the checksums of the parts.
		if sum := header.Get(name); sum != "" && !strings.Contains(sum, "-") && header.Get("X-Amz-Checksum-Type") != "COMPOSITE" {
			return newHash(), sum
		}
	}
	return nil, ""
}

// suffixes maps each Content-Encoding to the file name extensions that indicate that compression.
var suffixes = map[string][]string{
	"gzip": {".gz", ".tgz"}, "x-gzip": {".gz", ".tgz"}, "deflate": {".zz"},
	"zstd": {".zst", ".zstd"}, "br": {".br"}, "bzip2": {".bz2"}, "xz": {".xz"}, "compress": {".z"},
}

// decoded wraps an object's body in a reader that decompresses its Content-Encoding, and returns the resulting
// size, or -1 if unknown. An object such as rows.csv.gz stays compressed, to match its name. Encodings other than
// compression, such as aws-chunked, are ignored.
func decoded(body io.ReadCloser, size int64, key, encoding string) (io.ReadCloser, int64, error) {
	var r io.Reader = body
	for _, coding := range slices.Backward(strings.Split(strings.ToLower(encoding), ",")) {
		coding = strings.TrimSpace(coding)
		if suffixes[coding] == nil || size == 0 { // some tools label empty objects too
			continue
		}
		buffered := bufio.NewReaderSize(r, 64<<10)
		r = buffered
		if slices.Contains(suffixes[coding], strings.ToLower(path.Ext(key))) && !gzippedTwice(buffered) {
			continue
		}
		var err error
		switch size = -1; coding {
		case "gzip", "x-gzip":
			r, err = gzip.NewReader(r)
		case "deflate":
			r, err = zlib.NewReader(r)
		default:
			return nil, 0, fmt.Errorf("%s has Content-Encoding %s, which gorun can't decode: upload it uncompressed, or with gzip", key, coding)
		}
		if err != nil {
			return nil, 0, fmt.Errorf("%s has Content-Encoding %s: %w", key, coding, err)
		}
	}
	return struct {
		io.Reader
		io.Closer
	}{r, body}, size, nil
}

// gzippedTwice reports whether r begins with a gzip stream that holds another one.
func gzippedTwice(r *bufio.Reader) bool {
	head, _ := r.Peek(r.Size()) // the next read returns a download's error again
	outer, err := gzip.NewReader(bytes.NewReader(head))
	if err != nil {
		return false
	}
	var magic [2]byte
	_, err = io.ReadFull(outer, magic[:])
	return err == nil && magic == [2]byte{0x1f, 0x8b}
}
