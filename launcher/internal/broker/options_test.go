package broker

import "testing"

func TestHalfOfTheFilesAreForTheBroker(t *testing.T) {
	for files, want := range map[uint64]int{0: maxConnections, 1024: 512, 1 << 40: maxConnections} {
		if got := connectionLimit(files); got != want {
			t.Errorf("with a limit of %d files, the connection limit is %d, want %d", files, got, want)
		}
	}
}
