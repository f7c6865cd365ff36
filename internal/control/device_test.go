package control

import "testing"

func TestDevices(t *testing.T) {
	for _, x := range []struct {
		device, local, require string
		gpus                   int
		kind                   string
		number                 int
		bad                    string
	}{
		{gpus: 1, kind: DeviceCPU},
		{device: "auto", gpus: 1, kind: DeviceAuto},
		{device: "cpu", gpus: 1, kind: DeviceCPU},
		{device: "cuda", local: "0", gpus: 1, kind: DeviceCUDA},
		{device: "cuda", local: "3", gpus: 2, kind: DeviceCUDA, number: 1},
		{device: "cuda", local: "4", gpus: 2, kind: DeviceCUDA},
		{device: "cuda", local: "2", gpus: 8, kind: DeviceCUDA, number: 2},
		{device: "cuda:1", local: "0", gpus: 2, kind: DeviceCUDA, number: 1},
		{require: "true", gpus: 1, kind: DeviceCUDA},
		{require: "true", device: "auto", gpus: 1, kind: DeviceCUDA},
		{require: "true", device: "cuda:1", gpus: 2, kind: DeviceCUDA, number: 1},
		{require: "true", device: "cpu", bad: "--require-gpu (or GORUN_REQUIRE_GPU) and --device cpu (or GORUN_DEVICE): choose one"},
		{require: "please", bad: "GORUN_REQUIRE_GPU=please: want true or false"},
		{device: "cuda:2", gpus: 2, bad: "there is no GPU 2: this host has 2"},
		{device: "cuda:-1", bad: "GORUN_DEVICE=cuda:-1: want one of auto, cpu, cuda, cuda:N"},
		{device: "cpu:1", bad: "GORUN_DEVICE=cpu:1: want one of auto, cpu, cuda, cuda:N"},
		{device: "gpu", bad: "GORUN_DEVICE=gpu: want one of auto, cpu, cuda, cuda:N"},
		{device: "cuda", local: "first", bad: "LOCAL_RANK=first: want a number"},
	} {
		env := map[string]string{"GORUN_DEVICE": x.device, "LOCAL_RANK": x.local, "GORUN_REQUIRE_GPU": x.require}
		d, err := DeviceFrom(func(name string) (string, bool) { v, ok := env[name]; return v, ok })
		var number int
		if err == nil {
			number, err = d.Preferred(x.gpus)
		}
		switch {
		case x.bad != "":
			if err == nil || err.Error() != x.bad {
				t.Errorf("%v: %v, want %q", env, err, x.bad)
			}
		case err != nil || d.Kind != x.kind || number != x.number || d.NoFallback != (x.require == "true"):
			t.Errorf("%v with %d GPUs: %+v prefers %d, %v; want %s %d", env, x.gpus, d, number, err, x.kind, x.number)
		}
	}
}
