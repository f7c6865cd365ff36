package platform

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// on is a node with some variables, which has the name h and the address 10.0.0.5 unless HOSTNAME is
// among them. FILE stands for SageMaker's.
func on(environ ...string) Here {
	h := Here{Environ: environ, Read: none, Names: []string{"h", "10.0.0.5"}}
	env := variablesOf(environ)
	if name := env["HOSTNAME"]; name != "" {
		h.Names[0] = name
	}
	if text := env["FILE"]; text != "" {
		h.Read = func(string) ([]byte, error) { return []byte(text), nil }
	}
	return h
}

const pools = `CLUSTER_SPEC={"cluster":{"workerpool0":["p0-0:2222"],"workerpool1":["p1-0:2222","p1-1:2222"],"workerpool2":["r:2222"]},"task":`

func TestFind(t *testing.T) {
	for _, c := range []struct {
		platform, env string
		want          Nodes
	}{
		{"none", "JOB_COMPLETION_INDEX=3", Nodes{Port: 7948}},
		{"Indexed Job", "GORUN_NODES=4 JOB_COMPLETION_INDEX=3 GORUN_FIRST_NODE=j-0.j GORUN_KEY_FILE=/k GORUN_JOB_ID=u", Nodes{Count: 4, Index: 3, First: "j-0.j", Port: 7948, KeyFile: "/k", ID: "u"}},
		{"JobSet", "GORUN_NODES=4 GORUN_NODE=2 JOB_COMPLETION_INDEX=0 GORUN_FIRST_NODE=s-n-0-0.s:80", Nodes{Count: 4, Index: 2, First: "s-n-0-0.s", Port: 80}},
		{"IPv6", "GORUN_NODES=2 GORUN_NODE=0 GORUN_FIRST_NODE=fd00::1", Nodes{Count: 2, First: "fd00::1", Port: 7948}},
		{"alone", "GORUN_NODES=1 PET_NNODES=2", Nodes{Count: 1, Port: 7948}},
		{"one node", "PET_NNODES=1 PET_NPROC_PER_NODE=4", Nodes{Slots: 4, Port: 7948}},
		{"Trainer", "PET_NNODES=2 PET_NODE_RANK=1 PET_NPROC_PER_NODE=auto PET_MASTER_ADDR=t-0.t PET_MASTER_PORT=29400", Nodes{Count: 2, Index: 1, First: "t-0.t", Port: 29400}},
		{"another port", "PET_NNODES=2 PET_NODE_RANK=1 PET_MASTER_ADDR=t PET_MASTER_PORT=29400 GORUN_FIRST_NODE=t:9", Nodes{Count: 2, Index: 1, First: "t", Port: 9}},
		{"PyTorchJob", "PET_NNODES=3 PET_NPROC_PER_NODE=2 RANK=2 WORLD_SIZE=6 MASTER_ADDR=m MASTER_PORT=23456", Nodes{Count: 3, Index: 2, Slots: 2, First: "m", Port: 23456}},
		{"elastic PyTorchJob", "PET_NNODES=2:4 PET_RDZV_ENDPOINT=j-worker-0:23456 HOSTNAME=j-worker-3", Nodes{Count: 4, Least: 2, Index: 3, First: "j-worker-0", Port: 23456}},
		{"older PyTorchJob", "RANK=1 WORLD_SIZE=2 MASTER_ADDR=m MASTER_PORT=23456", Nodes{Count: 2, Index: 1, First: "m", Port: 23456}},
		{"older PyTorchJob's master", "KUBERNETES_SERVICE_HOST=k RANK=0 WORLD_SIZE=2 MASTER_ADDR=localhost MASTER_PORT=23456 HOSTNAME=m", Nodes{Count: 2, First: "m", Port: 23456}},
		{"a rank in one pod", "KUBERNETES_SERVICE_HOST=k RANK=0 LOCAL_RANK=0 WORLD_SIZE=2 MASTER_ADDR=localhost", Nodes{Port: 7948}},
		{"torchrun's ranks", "RANK=1 WORLD_SIZE=4 LOCAL_WORLD_SIZE=2 MASTER_ADDR=m", Nodes{Port: 7948}},
		{"Volcano", "VC_TASK_INDEX=0 VC_AUX_HOSTS=j-a-0.j,j-a-1.j VC_MASTER_HOSTS=j-m-0.j HOSTNAME=j-a-0", Nodes{Count: 3, Index: 1, First: "j-m-0.j", Port: 7948}},
		{"Volcano, one task", "VK_TASK_INDEX=1 VC_W_HOSTS=a.j,b.j", Nodes{Count: 2, Index: 1, First: "a.j", Port: 7948}},
		{"TFJob", `TF_CONFIG={"cluster":{"worker":["b:1","c:1"],"chief":["a:7"],"evaluator":["e:1"]},"task":{"type":"worker","index":1}}`, Nodes{Count: 3, Index: 2, First: "a", Port: 7}},
		{"Vertex AI", pools + `{"type":"workerpool1","index":0}} CLOUD_ML_JOB_ID=9`, Nodes{Count: 3, Index: 1, First: "p0-0", Port: 2222, ID: "9", NoRestarts: true}},
		{"Vertex AI, from 1", pools + `{"type":"workerpool1","index":2}} HOSTNAME=p1-1`, Nodes{Count: 3, Index: 2, First: "p0-0", Port: 2222, NoRestarts: true}},
		{"SageMaker", `FILE={"current_host":"algo-10","hosts":["algo-1","algo-10","algo-2"]} TRAINING_JOB_NAME=d`, Nodes{Count: 3, Index: 2, First: "algo-1", Port: 7948, ID: "d", NoRestarts: true}},
		{"SageMaker's toolkit", `SM_HOSTS=["algo-1","algo-2"] SM_CURRENT_HOST=algo-1`, Nodes{Count: 2, First: "algo-1", Port: 7948, NoRestarts: true}},
		{"Azure ML", "AZUREML_NODE_COUNT=2 NODE_RANK=1 RANK=1 WORLD_SIZE=2 MASTER_ADDR=10.0.0.4 MASTER_PORT=6105 AZ_BATCH_MASTER_NODE=10.0.0.4:6000", Nodes{Count: 2, Index: 1, First: "10.0.0.4", Port: 6105}},
		{"Azure Batch", "AZ_BATCH_NODE_LIST=10.0.0.4;10.0.0.5;10.0.0.6 AZ_BATCH_MASTER_NODE=10.0.0.6:6000", Nodes{Count: 3, Index: 2, First: "10.0.0.6", Port: 7948}},
		{"Azure Batch, master", "AZ_BATCH_HOST_LIST=10.0.0.8,10.0.0.9 AZ_BATCH_MASTER_NODE=10.0.0.9:6000 AZ_BATCH_IS_CURRENT_NODE_MASTER=true", Nodes{Count: 2, First: "10.0.0.9", Port: 7948}},
		{"mpirun", "OMPI_COMM_WORLD_SIZE=4", Nodes{Port: 7948}},
	} {
		if got, err := Find(on(strings.Fields(c.env)...)); got != c.want || err != nil {
			t.Errorf("%s: %+v, %v; want %+v", c.platform, got, err, c.want)
		}
	}
}

func TestFindRefuses(t *testing.T) {
	for env, want := range map[string]string{
		"GORUN_NODES=few":                                                         "GORUN_NODES=few: want the number of nodes",
		"GORUN_NODES=2":                                                           "GORUN_NODE is not set",
		"GORUN_NODES=2 GORUN_NODE=x":                                              `GORUN_NODE is "x"`,
		"GORUN_NODES=2 GORUN_NODE=1":                                              "GORUN_FIRST_NODE is not set",
		"GORUN_FIRST_NODE=a":                                                      "set GORUN_NODES",
		"GORUN_NODES=2 GORUN_NODE=2 GORUN_FIRST_NODE=a":                           "this node is number 2: want 0 to 1",
		"GORUN_NODES=2 GORUN_NODE=1 GORUN_FIRST_NODE=a:0":                         "want HOST or HOST:PORT",
		"GORUN_NODES=2 GORUN_NODE=1 GORUN_FIRST_NODE=$(JOB)-0":                    "want HOST or HOST:PORT",
		"GORUN_NODES=99999 GORUN_NODE=1 GORUN_FIRST_NODE=a":                       "at most 65536 nodes",
		"PET_NNODES=2 PET_NODE_RANK=0":                                            "has started 2 nodes for one job, but PET_MASTER_ADDR is not set",
		pools + `{"type":"workerpool2","index":0}}`:                               `has type "workerpool2"`,
		pools + `{"type":"workerpool1","index":2}}`:                               "this node is workerpool1 2, and the list of that type has 2 entries",
		`TF_CONFIG={"cluster":`:                                                   "TF_CONFIG is not valid JSON",
		`SM_HOSTS=["a","b"]`:                                                      "is not among them",
		"AZUREML_NODE_COUNT=2":                                                    "set the job's distribution",
		"AZUREML_NODE_COUNT=2 NODE_RANK=0 WORLD_SIZE=8 MASTER_ADDR=m":             "process_count_per_instance",
		"AZ_BATCH_NODE_LIST=10.0.0.8;10.0.0.9 AZ_BATCH_MASTER_NODE=10.0.0.8:6000": "none of their addresses",
		"VC_TASK_INDEX=0 VC_A_HOSTS=a VC_B_HOSTS=b":                               "host name",
	} {
		if n, err := Find(on(strings.Fields(env)...)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %+v, %v; want %q", env, n, err, want)
		}
	}
}

func TestOnlySageMakersWordIsDropped(t *testing.T) {
	args := []string{"--epochs", "3", "train"}
	if got := Arguments(args, on("FILE={}").Read); !slices.Equal(got, args[:2]) {
		t.Errorf("on SageMaker: %q", got)
	}
	if got := Arguments(args, none); !slices.Equal(got, args) {
		t.Errorf("elsewhere: %q", got)
	}
}

func TestHostFile(t *testing.T) {
	for env, want := range map[string]string{
		"K_MPI_JOB_ROLE=launcher":                          "/etc/mpi/hostfile",
		"K_MPI_JOB_ROLE=launcher I_MPI_HYDRA_HOST_FILE=/h": "/h",
		"K_MPI_JOB_ROLE=worker":                            "",
		"OMPI_MCA_orte_default_hostfile=/h":                "",
	} {
		if got := HostFile(strings.Fields(env)); got != want {
			t.Errorf("%s: %q, want %q", env, got, want)
		}
	}
}

func TestReadKey(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	read := func(text string) ([]byte, error) {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return ReadKey(file)
	}
	key, err := read("0123456789abcdef")
	line, _ := read("0123456789abcdef\n")
	other, _ := read("0123456789abcdeg")
	public, _ := ReadKey("")
	if err != nil || len(key) != 32 || !bytes.Equal(key, line) || bytes.Equal(key, other) || bytes.Equal(key, public) {
		t.Errorf("%x, %v; with a newline %x, another %x, none %x", key, err, line, other, public)
	}
	for _, text := range []string{"", "short\n", strings.Repeat("x", maxKeyBytes+1)} {
		if _, err := read(text); err == nil {
			t.Errorf("a key of %d bytes was taken", len(text))
		}
	}
	if _, err := ReadKey(filepath.Dir(file)); err == nil {
		t.Error("a folder was taken")
	}
}

func FuzzFind(f *testing.F) {
	f.Add("GORUN_NODES=2 GORUN_NODE=1 GORUN_FIRST_NODE=[::1]:9")
	f.Add("PET_NNODES=2:4 PET_RDZV_ENDPOINT=a:1 HOSTNAME=a-3")
	f.Add(pools + `{"type":"workerpool1","index":-1}}`)
	f.Add(`FILE={"current_host":"b","hosts":["a","b"]} SM_HOSTS=["a","a"]`)
	f.Add("AZ_BATCH_NODE_LIST=a;h AZ_BATCH_MASTER_NODE=a:1")
	f.Add("VC_TASK_INDEX=1 VC_A_HOSTS=a,b VC_MASTER_HOSTS=,")
	f.Add("RANK=1 WORLD_SIZE=2 MASTER_ADDR=m MASTER_PORT=1")
	f.Fuzz(func(t *testing.T, env string) {
		n, err := Find(on(strings.Fields(env)...))
		switch {
		case err != nil && strings.Contains(err.Error(), "\n"):
			t.Errorf("%q: %q is no line", env, err)
		case n.Count > 1 && (n.Index < 0 || n.Index >= n.Count || n.Least > n.Count || n.First == "" || n.Port < 1 || n.Port > 65535):
			t.Errorf("%q: %+v", env, n)
		}
	})
}
