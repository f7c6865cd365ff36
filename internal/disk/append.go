package disk

import "os"

// EndLine completes a torn last line of a file that is open for appending, so that the next line
// does not join it. It does nothing to a pipe or a device. If the disk is still full, the caller's
// own write reports that.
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
