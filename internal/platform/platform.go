// Package platform reads what platforms say about the nodes that they have started: how many there
// are, which one this is, and where the first is.
package platform

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Promise is that a platform has started the same command several times, for one job.
type Promise struct {
	Variable string // that says so
	Platform string
	Count    int
	Of       string // nodes or processes
}

// String is the promise as a sentence begins with it.
func (p Promise) String() string {
	return fmt.Sprintf("%s: %s has started %d %s for one job, and each would train by itself", p.Variable, p.Platform, p.Count, p.Of)
}

// Ranked is the variable of a promise that programs understand without gorun: with RANK,
// MASTER_ADDR and MASTER_PORT.
const Ranked = "WORLD_SIZE"

// resources is where Amazon SageMaker describes a job, in every container.
const resources = "/opt/ml/input/config/resourceconfig.json"

// Promised finds the first promise of more than one node or process in an environment, and in
// the file that SageMaker leaves. One node alone is no promise.
func Promised(environ []string, read func(path string) ([]byte, error)) (Promise, bool) {
	env := variablesOf(environ)
	for _, p := range []Promise{
		{"PET_NNODES", "Kubeflow's trainer", most(env["PET_NNODES"]), "nodes"},
		{"CLUSTER_SPEC", "Vertex AI", members(env["CLUSTER_SPEC"]), "nodes"},
		{"TF_CONFIG", "TensorFlow's platform", members(env["TF_CONFIG"]), "nodes"},
		{"SM_HOSTS", "SageMaker", names(env["SM_HOSTS"]), "nodes"},
		{"AZ_BATCH_HOST_LIST", "Azure Batch", listed(env["AZ_BATCH_HOST_LIST"]), "nodes"},
		{"AZ_BATCH_NODE_LIST", "Azure Batch", listed(env["AZ_BATCH_NODE_LIST"]), "nodes"},
		{"AZ_BATCH_MASTER_NODE", "Azure Batch", instances(env), "or more nodes"},
		{"AZUREML_NODE_COUNT", "Azure ML", most(env["AZUREML_NODE_COUNT"]), "nodes"},
		{"AWS_BATCH_JOB_NUM_NODES", "AWS Batch", most(env["AWS_BATCH_JOB_NUM_NODES"]), "nodes"},
		{"LWS_GROUP_SIZE", "Kubernetes' LeaderWorkerSet", most(env["LWS_GROUP_SIZE"]), "nodes"},
		{"TPU_WORKER_HOSTNAMES", "Google Cloud", listed(env["TPU_WORKER_HOSTNAMES"]), "nodes"},
		{"VC_*_HOSTS", "Volcano", volcano(env), "nodes"},
		{Ranked, "the platform", ranked(env), "processes"},
		{"HOROVOD_SIZE", "horovodrun", most(env["HOROVOD_SIZE"]), "processes"},
		{"OMPI_COMM_WORLD_SIZE", "mpirun", most(env["OMPI_COMM_WORLD_SIZE"]), "processes"},
		{"PMI_SIZE", "mpirun", managed(env), "processes"},
	} {
		if p.Count > 1 {
			return p, true
		}
	}
	if text, err := read(resources); err == nil {
		var r struct{ Hosts []string }
		if json.Unmarshal(text, &r) == nil && len(r.Hosts) > 1 {
			return Promise{resources, "SageMaker", len(r.Hosts), "nodes"}, true
		}
	}
	return Promise{}, false
}

// variablesOf is an environment by name.
func variablesOf(environ []string) map[string]string {
	env := make(map[string]string, len(environ))
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		env[name] = value
	}
	return env
}

// most reads N, or the greater number of torchrun's MIN:MAX; 0 if it is neither.
func most(s string) int {
	_, max, elastic := strings.Cut(s, ":")
	if !elastic {
		max = s
	}
	n, _ := strconv.Atoi(strings.TrimSpace(max))
	return n
}

// members counts the addresses of a cluster, as TF_CONFIG and CLUSTER_SPEC write it. Who only
// evaluates is none that trains.
func members(s string) (n int) {
	var spec struct{ Cluster map[string][]string }
	if json.Unmarshal([]byte(s), &spec) != nil {
		return 0
	}
	for kind, addrs := range spec.Cluster {
		if kind != "evaluator" {
			n += len(addrs)
		}
	}
	return n
}

func names(s string) int {
	var all []string
	_ = json.Unmarshal([]byte(s), &all) // what is no list names nobody
	return len(all)
}

// listed counts different words between commas or semicolons.
func listed(s string) int {
	all := split(s)
	slices.Sort(all)
	return len(slices.Compact(all))
}

func split(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(",; ", r) })
}

// volcano adds up the hosts of all tasks, each of which has a variable.
func volcano(env map[string]string) (n int) {
	if env["VC_TASK_INDEX"] == "" && env["VK_TASK_INDEX"] == "" {
		return 0
	}
	for name, value := range env {
		if strings.HasPrefix(name, "VC_") && strings.HasSuffix(name, "_HOSTS") {
			n += listed(value)
		}
	}
	return n
}

// managed is the number of processes that MPICH's or Intel's mpirun has started. Slurm's srun sets
// the variable for all tasks, also where each is to train by itself.
func managed(env map[string]string) int {
	if env["SLURM_JOB_ID"] != "" {
		return 0
	}
	return most(env["PMI_SIZE"])
}

// instances is 2 for one of several nodes of Azure Batch that isn't told how many there are.
func instances(env map[string]string) int {
	if env["AZ_BATCH_MASTER_NODE"] == "" || env["AZ_BATCH_HOST_LIST"]+env["AZ_BATCH_NODE_LIST"]+env["AZUREML_NODE_COUNT"] != "" {
		return 0
	}
	return 2
}

// ranked is the number of ranks that find each other by WORLD_SIZE and the address of another
// host. On one host, the variables may be left from something else.
func ranked(env map[string]string) int {
	if master := env["MASTER_ADDR"]; master == "" || isLoopback(master) && !isMasterPod(env) {
		return 0
	}
	return most(env["WORLD_SIZE"])
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// isMasterPod recognizes the master of the older PyTorchJob. Its MASTER_ADDR is localhost, and the workers
// get the pod's name. A launcher that starts several ranks in one pod also sets LOCAL_RANK.
func isMasterPod(env map[string]string) bool {
	return env["KUBERNETES_SERVICE_HOST"] != "" && env["RANK"] == "0" && env["LOCAL_RANK"] == "" && isLoopback(env["MASTER_ADDR"])
}
