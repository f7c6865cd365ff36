package allocation

import (
	"fmt"
	"testing"
)

func TestGPUsOfLSFAndGridEngine(t *testing.T) {
	const lsf, sge = inLSF + "CUDA_VISIBLE_DEVICES=0", inSGE + "SGE_HGR_gpu_card=0"
	const table, unknown = " GPU_ALLOCATION:\n HOST TASK ID MODEL\n", "map[] map[] [n2]"
	for _, c := range []struct{ environ, answer, want string }{
		{lsf, table + " n1 0 0 A\n    1 0 A\n n2 0 1 A\n    0 3 A\n\n n2 0 5 A\n", "map[n1:0 n2:1,3] map[n1:1 n2:2] []"},
		{lsf, table + " n 0 0 A\n", unknown},
		{lsf, table + " n2 0 0 4/2 0/1 A\n", unknown},
		{lsf, "", unknown},
		{sge, "resource map  1:  gpu_card=n1=(0), nic=n2=(7), gpu_card=n2=(1 3)\n", "map[n1:0 n2:1,3] map[n1:1 n2:2] []"},
		{sge + " SGE_TASK_ID=2", "resource map  1:  gpu=n2=(0)\nresource map  2:  gpu=n2=(1)\n", "map[n2:1] map[n2:1] []"},
		{sge, "resource map  1:  gpu=n2=(left)\n", unknown},
	} {
		d := mustRead(t, answers{"bjobs -l -gpu 7": c.answer, "qstat -j 7": c.answer}.in(c.environ))
		if got := fmt.Sprint(d.Devices, d.GPUs, d.UnknownGPUs()); got != c.want {
			t.Errorf("%q: %s, want %s", c.answer, got, c.want)
		}
	}
}
