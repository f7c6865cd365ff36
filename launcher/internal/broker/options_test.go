package broker

import "testing"

func TestHalfOfTheFilesAreForTheBroker(t *testing.T) {
	for files, want := range map[uint64]int{0: maxConnections, 1024: 512, 1 << 40: maxConnections} {
		if got := connectionLimit(files); got != want {
			t.Errorf("with a limit of %d files, the connection limit is %d, want %d", files, got, want)
		}
	}
}

// NATS gives up after the first attempt if ConnectRetries is not positive.
func TestDiscoveredRoutesAreRedialed(t *testing.T) {
	if c, _ := (Cluster{}).routes([32]byte{}, "127.0.0.1"); c.ConnectRetries < 120 {
		t.Errorf("ConnectRetries is %d, want enough for an outage of two minutes", c.ConnectRetries)
	}
}
