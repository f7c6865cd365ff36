// Package platform detects training platforms such as Kubeflow, SageMaker, Vertex AI, Azure ML and Slurm from their
// environment variables and files. It determines how many nodes a job has, which node this is, the address of the
// first node, and where the platform expects inputs and outputs.
package platform

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// A Promise is evidence, such as an environment variable, that this process is one of several copies of a command
// that a platform has started for one job.
type Promise struct {
	Variable string // environment variable or file that shows this
	Platform string
	Count    int
	Of       string // what Count counts: "nodes" or "processes"
}

// String describes p as the beginning of an error message.
func (p Promise) String() string {
	return fmt.Sprintf("%s: %s has started %d %s for one job, and each would train by itself", p.Variable, p.Platform, p.Count, p.Of)
}

// Ranked is the value of Promise.Variable when the evidence of a multi-process job is that WORLD_SIZE is set. The
// processes of such a job can rendezvous without the launcher, by also using RANK, MASTER_ADDR and MASTER_PORT.
const Ranked = "WORLD_SIZE"

// resources is the file in which Amazon SageMaker describes the job in every container.
const resources = "/opt/ml/input/config/resourceconfig.json"

// Promised reports whether a platform has started this command on several nodes or as several processes, and
// returns the first evidence of that. It looks in the environment and in SageMaker's resource file.
func Promised(environ []string, read func(path string) ([]byte, error)) (Promise, bool) {
	env := variablesOf(environ)
	for _, p := range []Promise{
		{"PET_NNODES", "Kubeflow's trainer", maxCount(env["PET_NNODES"]), "nodes"},
		{"CLUSTER_SPEC", "Vertex AI", members(env["CLUSTER_SPEC"]), "nodes"},
		{"TF_CONFIG", "TensorFlow's platform", members(env["TF_CONFIG"]), "nodes"},
		{"SM_HOSTS", "SageMaker", names(env["SM_HOSTS"]), "nodes"},
		{"AZ_BATCH_HOST_LIST", "Azure Batch", listed(env["AZ_BATCH_HOST_LIST"]), "nodes"},
		{"AZ_BATCH_NODE_LIST", "Azure Batch", listed(env["AZ_BATCH_NODE_LIST"]), "nodes"},
		{"AZ_BATCH_MASTER_NODE", "Azure Batch", instances(env), "or more nodes"},
		{"AZUREML_NODE_COUNT", "Azure ML", maxCount(env["AZUREML_NODE_COUNT"]), "nodes"},
		{"AWS_BATCH_JOB_NUM_NODES", "AWS Batch", maxCount(env["AWS_BATCH_JOB_NUM_NODES"]), "nodes"},
		{"LWS_GROUP_SIZE", "Kubernetes' LeaderWorkerSet", maxCount(env["LWS_GROUP_SIZE"]), "nodes"},
		{"TPU_WORKER_HOSTNAMES", "Google Cloud", listed(env["TPU_WORKER_HOSTNAMES"]), "nodes"},
		{"VC_*_HOSTS", "Volcano", volcano(env), "nodes"},
		{Ranked, "the platform", ranked(env), "processes"},
		{"HOROVOD_SIZE", "horovodrun", maxCount(env["HOROVOD_SIZE"]), "processes"},
		{"OMPI_COMM_WORLD_SIZE", "mpirun", maxCount(env["OMPI_COMM_WORLD_SIZE"]), "processes"},
		{"PMI_SIZE", "mpirun", pmiSize(env), "processes"},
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

// variablesOf converts NAME=VALUE pairs to a map. It omits a TF_CONFIG that gorun set.
func variablesOf(environ []string) map[string]string {
	env := make(map[string]string, len(environ))
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		env[name] = value
	}
	if IsOwnTFConfig(env["TF_CONFIG"]) {
		delete(env, "TF_CONFIG")
	}
	return env
}

// OwnTFKey is the key that marks a TF_CONFIG as set by gorun. TensorFlow ignores keys that it doesn't know.
const OwnTFKey = "set_by_gorun"

// IsOwnTFConfig reports whether gorun wrote this value of TF_CONFIG. Such a value lists the ranks of a job, and not
// the nodes of a platform.
func IsOwnTFConfig(text string) bool {
	var keys map[string]json.RawMessage
	return json.Unmarshal([]byte(text), &keys) == nil && keys[OwnTFKey] != nil
}

// maxCount parses N, or MAX from torchrun's MIN:MAX. It returns 0 for any other input.
func maxCount(s string) int {
	_, max, elastic := strings.Cut(s, ":")
	if !elastic {
		max = s
	}
	n, _ := strconv.Atoi(strings.TrimSpace(max))
	return n
}

// members counts the addresses in a TF_CONFIG or CLUSTER_SPEC cluster. Evaluators don't train and are not counted.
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
	_ = json.Unmarshal([]byte(s), &all) // an invalid list is treated as empty
	return len(all)
}

// listed counts the distinct items in a list separated by commas or semicolons.
func listed(s string) int {
	all := split(s)
	slices.Sort(all)
	return len(slices.Compact(all))
}

func split(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(",; ", r) })
}

// volcano returns the number of hosts in a job of the Volcano scheduler, or 0 outside such a job. It adds up the
// VC_*_HOSTS variables, each of which lists the hosts of one task.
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

// instances returns a lower bound on the node count of a multi-instance Azure Batch task whose environment lacks
// the actual count. That is 2 for such a task, and 0 otherwise.
func instances(env map[string]string) int {
	if env["AZ_BATCH_MASTER_NODE"] == "" || env["AZ_BATCH_HOST_LIST"]+env["AZ_BATCH_NODE_LIST"]+env["AZUREML_NODE_COUNT"] != "" {
		return 0
	}
	return 2
}

// ranked returns WORLD_SIZE if MASTER_ADDR names a host other than loopback, and 0 otherwise. With a loopback
// address, the variables may be left over from another program.
func ranked(env map[string]string) int {
	if master := env["MASTER_ADDR"]; master == "" || isLoopback(master) && !isMasterPod(env) {
		return 0
	}
	return maxCount(env["WORLD_SIZE"])
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// isMasterPod reports whether this is the master pod of a legacy PyTorchJob. The master's MASTER_ADDR is localhost,
// while the workers get the pod's name. A launcher that starts several ranks in one pod is excluded, because it
// also sets LOCAL_RANK.
func isMasterPod(env map[string]string) bool {
	return env["KUBERNETES_SERVICE_HOST"] != "" && env["RANK"] == "0" && env["LOCAL_RANK"] == "" && isLoopback(env["MASTER_ADDR"])
}
