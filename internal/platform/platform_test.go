package platform

import (
	"io/fs"
	"strings"
	"testing"
)

func none(string) ([]byte, error) { return nil, fs.ErrNotExist }

func TestPromised(t *testing.T) {
	for env, want := range map[string]int{
		"PET_NNODES=2 PET_NODE_RANK=1 PET_NPROC_PER_NODE=auto PET_MASTER_ADDR=t-node-0-0.t PET_MASTER_PORT=29400": 2,
		"PET_NNODES=1:4": 4,
		`TF_CONFIG={"cluster":{"chief":["a:1"],"worker":["b:1","c:1"],"ps":["d:1"]},"task":{"type":"worker","index":1}}`:       4,
		`CLUSTER_SPEC={"cluster":{"workerpool0":["a:2222"],"workerpool1":["b:2222"]},"task":{"type":"workerpool1","index":0}}`: 2,
		`SM_HOSTS=["algo-1","algo-2"]`:                                            2,
		"AZ_BATCH_HOST_LIST=10.0.0.4,10.0.0.5":                                    2,
		"AZ_BATCH_NODE_LIST=10.0.0.4;10.0.0.5;10.0.0.6":                           3,
		"AZ_BATCH_MASTER_NODE=10.0.0.4:6000":                                      2,
		"LWS_GROUP_SIZE=4 LWS_WORKER_INDEX=1":                                     4,
		"TPU_WORKER_HOSTNAMES=t-0,t-1":                                            2,
		"NODE_RANK=1 WORLD_SIZE=2 MASTER_ADDR=10.0.0.4 MASTER_PORT=6105":          2,
		"AZUREML_NODE_COUNT=2":                                                    2,
		"AWS_BATCH_JOB_NUM_NODES=8":                                               8,
		"VC_TASK_INDEX=0 VC_MASTER_HOSTS=j-m-0.j VC_WORKER_HOSTS=j-w-0.j,j-w-1.j": 3,
		"RANK=1 WORLD_SIZE=2 MASTER_ADDR=job-master-0":                            2,
		"OMPI_COMM_WORLD_SIZE=4 OMPI_COMM_WORLD_RANK=0":                           4,
		"PMI_SIZE=2 SLURM_JOB_ID=7":                                               2,
		"PMI_SIZE=2 SLURM_JOB_ID=7 SLURM_STEP_NUM_TASKS=2 MPI_LOCALNRANKS=1":      2,
		"PMI_SIZE=4":     4,
		"HOROVOD_SIZE=4": 4,
	} {
		p, found := Promised(strings.Fields(env), none)
		if !found || p.Count != want {
			t.Errorf("%s: %v, %t; want %d", env, p, found, want)
		}
		if line := p.String(); strings.Contains(line, "\n") || !strings.Contains(line, "would train by itself") {
			t.Errorf("%s: %q", env, line)
		}
	}
	for _, env := range []string{
		"",
		"PET_NNODES=1 PET_NODE_RANK=0 PET_NPROC_PER_NODE=4 PET_MASTER_ADDR=t-node-0-0.t",
		"PET_NNODES=1:1", "PET_NNODES=", "PET_NNODES=auto",
		`TF_CONFIG={"cluster":{"worker":["a:1"],"evaluator":["b:1"]}}`, "TF_CONFIG={}", "TF_CONFIG={", `TF_CONFIG={"cluster":[]}`,
		`TF_CONFIG={"cluster":{"worker":["a:1","a:2"]},"set_by_gorun":true}`,
		`CLUSTER_SPEC={"cluster":{"workerpool0":["a:2222"]},"environment":"cloud"}`,
		`SM_HOSTS=["algo-1"]`, "SM_HOSTS=algo-1",
		"AZ_BATCH_HOST_LIST=10.0.0.4", "AZ_BATCH_NODE_LIST=10.0.0.4;", "AZUREML_NODE_COUNT=1", "AZ_BATCH_MASTER_NODE=10.0.0.4:6000 AZ_BATCH_NODE_LIST=10.0.0.4", "AZ_BATCH_MASTER_NODE=10.0.0.4:6000 AZUREML_NODE_COUNT=1", "LWS_GROUP_SIZE=1", "TPU_WORKER_HOSTNAMES=localhost", "AWS_BATCH_JOB_NUM_NODES=1",
		"VC_TASK_INDEX=0 VC_WORKER_HOSTS=j-w-0.j", "VC_WORKER_HOSTS=a,b", "JOB_COMPLETION_INDEX=3",
		"WORLD_SIZE=4", "RANK=0 WORLD_SIZE=4", "RANK=0 WORLD_SIZE=4 MASTER_ADDR=127.0.0.1", "RANK=0 WORLD_SIZE=4 MASTER_ADDR=localhost", "RANK=0 WORLD_SIZE=1 MASTER_ADDR=h1",
		"OMPI_COMM_WORLD_SIZE=1", "PMI_SIZE=1", "PMI_SIZE=4 SLURM_JOB_ID=7 SLURM_STEP_NUM_TASKS=4",
	} {
		if p, found := Promised(strings.Fields(env), none); found {
			t.Errorf("%s: %v, want no promise", env, p)
		}
	}
}

func TestSageMakerTellsByAFile(t *testing.T) {
	for text, want := range map[string]bool{
		`{"current_host":"algo-1","hosts":["algo-1","algo-2"],"network_interface_name":"eth0"}`: true,
		`{"current_host":"algo-1","hosts":["algo-1"]}`:                                          false,
		`{`: false,
	} {
		p, found := Promised(nil, func(path string) ([]byte, error) {
			if path != resources {
				t.Errorf("%s was read", path)
			}
			return []byte(text), nil
		})
		if found != want {
			t.Errorf("%s: %v, %t", text, p, found)
		}
	}
}

func FuzzPromised(f *testing.F) {
	f.Add("2", `{"cluster":{"worker":["a","b"]}}`)
	f.Add("1:4", `["a","b"]`)
	f.Add("9999999999999999999999", "null")
	f.Fuzz(func(t *testing.T, number, spec string) {
		for _, kv := range []string{"PET_NNODES=" + number, "AZ_BATCH_HOST_LIST=" + number, "TF_CONFIG=" + spec, "SM_HOSTS=" + spec} {
			if p, found := Promised([]string{kv}, none); found != (p.Count > 1) || found && !strings.HasPrefix(kv, p.Variable+"=") {
				t.Errorf("%q: %v, %t", kv, p, found)
			}
		}
	})
}
