package disk

import "os"

// EndLine appends a newline to f if its last line is incomplete, so that the next write starts a new line. f must
// be open for appending. EndLine does nothing to a pipe or a device. It ignores errors: if the disk is full, the
// caller's own write reports that.
func EndLine(f *os.File) {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return
	}
	reader, err := os.Open(f.Name()) // f may be write-only
	if err != nil {
		return
	}
	defer reader.Close()
	var last [1]byte
	if _, err := reader.ReadAt(last[:], info.Size()-1); err == nil && last[0] != '\n' {
		_, _ = f.WriteString("\n")
	}
}
