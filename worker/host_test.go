package worker

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Network namespaces on one machine count as separate hosts, both in messages and for choosing algorithms.
func TestNamespacesAreHosts(t *testing.T) {
	var gen rendezvous.Generation
	for rank := range 8 {
		bind := []string{"10.93.7.1", "10.93.7.2", "10.93.7.3", "10.93.7.4"}[rank%4]
		gen.Members = append(gen.Members, rendezvous.Member{Host: transport.HostName("vm", bind)})
	}
	if got, want := world(gen).Hosts, []int{0, 1, 2, 3, 0, 1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("hosts %v, want %v", got, want)
	}
	if got := onHost(gen.Members, "vm/10.93.7.2"); got != 2 {
		t.Errorf("%d ranks on a host, want 2", got)
	}
}
