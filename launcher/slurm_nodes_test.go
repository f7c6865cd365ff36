package launcher

import (
	"context"
	"slices"
	"testing"
)

func TestOnlyDownNodesCountAsLost(t *testing.T) {
	s := slurmJob{scontrol: func(context.Context, ...string) string {
		return "NodeName=a State=ALLOCATED+NOT_RESPONDING\nNodeName=b CPUTot=2 State=DOWN+NOT_RESPONDING\n" +
			"NodeName=c State=MIXED+DRAIN+POWER_DOWN\nNodeName=d State=DOWN*\n"
	}}
	if got := s.downNodes(t.Context(), []string{"a", "b", "c", "d"}); !slices.Equal(got, []string{"b", "d"}) {
		t.Errorf("down: %q, want b and d", got)
	}
	if got := s.downNodes(t.Context(), nil); got != nil {
		t.Errorf("Slurm was asked although all nodes answer: %q", got)
	}
}
