package process

import (
	"slices"
	"testing"
)

func TestAddDefaults(t *testing.T) {
	for _, c := range []struct {
		name       string
		env        []string
		processors int
		want       []string
	}{
		{"ranks share the processors", []string{"LOCAL_WORLD_SIZE=2"}, 8, []string{"LOCAL_WORLD_SIZE=2", "PYTHONUNBUFFERED=1", "TORCH_NCCL_ASYNC_ERROR_HANDLING=1", "OMP_NUM_THREADS=4"}},
		{"more ranks than processors", []string{"LOCAL_WORLD_SIZE=16"}, 8, []string{"LOCAL_WORLD_SIZE=16", "PYTHONUNBUFFERED=1", "TORCH_NCCL_ASYNC_ERROR_HANDLING=1", "OMP_NUM_THREADS=1"}},
		{"set by the user", []string{"OMP_NUM_THREADS=3", "PYTHONUNBUFFERED=", "TORCH_NCCL_ASYNC_ERROR_HANDLING=3", "LOCAL_WORLD_SIZE=2"}, 8, []string{"OMP_NUM_THREADS=3", "PYTHONUNBUFFERED=", "TORCH_NCCL_ASYNC_ERROR_HANDLING=3", "LOCAL_WORLD_SIZE=2"}},
		{"no rank", nil, 8, []string{"PYTHONUNBUFFERED=1", "TORCH_NCCL_ASYNC_ERROR_HANDLING=1"}},
	} {
		given := slices.Clone(c.env)
		if got := addDefaults(c.env, c.processors); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
		if !slices.Equal(c.env, given) {
			t.Errorf("%s: the caller's environment was changed to %q", c.name, c.env)
		}
	}
}

func TestOpenMPFollowsTheGrant(t *testing.T) {
	for grant, want := range map[string]string{"GORUN_HOST_CORES=6": "3", "GORUN_HOST_CORES=64": "8", "GORUN_SLOT_CORES=2": "2"} {
		if env := addDefaults([]string{"LOCAL_WORLD_SIZE=2", grant}, 16); !slices.Contains(env, "OMP_NUM_THREADS="+want) {
			t.Errorf("%q, want %s threads", env, want)
		}
	}
}
