package kernels

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// CRC32C returns crc updated with the bytes of p, like crc32.Update with the Castagnoli polynomial. Pass 0 to start
// a new checksum.
func CRC32C(crc uint32, p []byte) uint32 { return active.checksum(crc, p) }

func checksum(crc uint32, p []byte) uint32 { return crc32.Update(crc, castagnoli, p) }
