package platform

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
)

// kubeflow reads the torchrun variables that Kubeflow Trainer and PyTorchJob set. An elastic PyTorchJob sets
// neither a master nor a rank. Its pods are named JOB-worker-N and rendezvous at the first pod.
func (h node) kubeflow(n *Nodes) (err error) {
	if least, _, elastic := strings.Cut(h.env["PET_NNODES"], ":"); elastic {
		n.Least, _ = strconv.Atoi(least) // on error, wait for all nodes
	}
	n.Index, err = h.index("PET_NODE_RANK", "RANK", "JOB_COMPLETION_INDEX")
	if endpoint := h.env["PET_RDZV_ENDPOINT"]; endpoint != "" && h.env["PET_MASTER_ADDR"] == "" {
		if err != nil && len(h.Names) > 0 {
			if i, bad := strconv.Atoi(h.Names[0][strings.LastIndex(h.Names[0], "-")+1:]); bad == nil {
				n.Index, err = i, nil
			}
		}
		return cmp.Or(err, n.setFirst("PET_RDZV_ENDPOINT", endpoint))
	}
	if h.env["PET_MASTER_ADDR"] == "" && h.env["MASTER_ADDR"] != "" {
		return cmp.Or(err, h.master("", n))
	}
	return cmp.Or(err, h.master("PET_", n))
}

// ranks fills in n from the torch.distributed variables, for platforms that run one process per node, such as
// PyTorchJob and Volcano's plugin. If the variables show several processes per node, each process is already a rank
// rather than a node. n.Count is then set to 0.
func (h node) ranks(n *Nodes) (err error) {
	if maxCount(h.env["LOCAL_WORLD_SIZE"]) > 1 || maxCount(h.env["LOCAL_RANK"]) > 0 {
		n.Count = 0
		return nil
	}
	if isMasterPod(h.env) && len(h.Names) > 0 {
		h.env["MASTER_ADDR"] = h.Names[0] // the host name that the workers use for the master
	}
	n.Index, err = h.index("RANK", "NODE_RANK")
	return cmp.Or(err, h.master("", n))
}

// trainers lists the task types in TF_CONFIG and CLUSTER_SPEC whose nodes train, in the order in which gorun
// numbers the nodes. Vertex AI's other worker pools run parameter servers and evaluators.
var trainers = []string{"chief", "master", "workerpool0", "worker", "workerpool1"}

// cluster fills in n from the JSON cluster description in the given variable, TF_CONFIG or CLUSTER_SPEC. It prefers
// to identify this node by host name, because platforms differ in whether a pool's indexes start at 0.
func (h node) cluster(variable string, n *Nodes) error {
	var spec struct {
		Cluster map[string][]string
		Task    struct {
			Type  string
			Index int
		}
	}
	if err := json.Unmarshal([]byte(h.env[variable]), &spec); err != nil {
		return fmt.Errorf("its task is malformed: %w", err)
	}
	kind, i := spec.Task.Type, spec.Task.Index
	if !slices.Contains(trainers, kind) {
		return fmt.Errorf("this node's task has type %q, which gorun does not use: start only %s", kind, strings.Join(trainers, ", "))
	}
	if named := h.indexIn(spec.Cluster[kind]); named >= 0 {
		i = named
	}
	if i < 0 || i >= len(spec.Cluster[kind]) {
		return fmt.Errorf("this node is %s %d, and the list of that type has %d entries", kind, i, len(spec.Cluster[kind]))
	}
	var all []string
	for _, k := range trainers {
		if k == kind {
			n.Index = len(all) + i
		}
		all = append(all, spec.Cluster[k]...)
	}
	n.Count, n.NoRestarts = len(all), variable == "CLUSTER_SPEC"
	return n.setFirst(variable, all[0])
}

// sageMaker reads SageMaker's resource file, or the variables that Amazon's training toolkit derives from it.
func (h node) sageMaker(n *Nodes) error {
	var r struct {
		Current string `json:"current_host"`
		Hosts   []string
	}
	if text, err := h.Read(resources); err != nil || json.Unmarshal(text, &r) != nil || len(r.Hosts) < 2 {
		r.Current, r.Hosts = h.env["SM_CURRENT_HOST"], nil
		_ = json.Unmarshal([]byte(h.env["SM_HOSTS"]), &r.Hosts) // an invalid list is treated as empty
	}
	slices.SortFunc(r.Hosts, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }) // algo-2 before algo-10
	if n.Count, n.Index = len(r.Hosts), slices.Index(r.Hosts, r.Current); n.Index < 0 {
		return fmt.Errorf("the current host, %q, is not among them", r.Current)
	}
	n.NoRestarts = true
	return n.setFirst("the list of hosts", r.Hosts[0])
}

// Arguments returns args without the trailing "train" that SageMaker appends to an image's entrypoint.
func Arguments(args []string, read func(path string) ([]byte, error)) []string {
	if last := len(args) - 1; last >= 0 && args[last] == "train" {
		if _, err := read(resources); err == nil {
			return args[:last]
		}
	}
	return args
}

// azure reads the variables of Azure ML or of a multi-instance Azure Batch task. The port in AZ_BATCH_MASTER_NODE
// belongs to the Batch service and is ignored.
func (h node) azure(n *Nodes) (err error) {
	if h.env["NODE_RANK"] != "" && h.env["MASTER_ADDR"] != "" {
		nodes := cmp.Or(maxCount(h.env["AZUREML_NODE_COUNT"]), listed(h.env["AZ_BATCH_NODE_LIST"]), listed(h.env["AZ_BATCH_HOST_LIST"]))
		size := maxCount(h.env[Ranked])
		if n.Count = cmp.Or(nodes, size); size > n.Count || maxCount(h.env["LOCAL_WORLD_SIZE"]) > 1 {
			return errors.New("each node runs several processes: set process_count_per_instance to 1, since gorun starts the ranks")
		}
		n.Index, err = h.index("NODE_RANK")
		return cmp.Or(err, h.master("", n))
	}
	first, _, err := net.SplitHostPort(h.env["AZ_BATCH_MASTER_NODE"])
	if err != nil {
		return errors.New("neither NODE_RANK and MASTER_ADDR nor AZ_BATCH_MASTER_NODE specify the first node: set the job's distribution to pytorch")
	}
	others := slices.DeleteFunc(split(cmp.Or(h.env["AZ_BATCH_NODE_LIST"], h.env["AZ_BATCH_HOST_LIST"])), func(host string) bool { return host == first })
	if len(others) == 0 {
		return errors.New("AZ_BATCH_NODE_LIST doesn't list them")
	}
	slices.Sort(others)
	all := append([]string{first}, slices.Compact(others)...)
	n.Count = len(all)
	if !strings.EqualFold(h.env["AZ_BATCH_IS_CURRENT_NODE_MASTER"], "true") {
		if n.Index = h.indexIn(all); n.Index < 0 {
			return errors.New("none of their addresses is this node's: give the container the host's network")
		}
	}
	return n.setFirst("AZ_BATCH_MASTER_NODE", first)
}

// volcano reads the variables of Volcano's svc and env plugins. A task named master is ordered first.
func (h node) volcano(n *Nodes) (err error) {
	tasks := slices.DeleteFunc(slices.Sorted(maps.Keys(h.env)), func(name string) bool {
		return !strings.HasPrefix(name, "VC_") || !strings.HasSuffix(name, "_HOSTS") || len(split(h.env[name])) == 0
	})
	if i := slices.Index(tasks, "VC_MASTER_HOSTS"); i > 0 {
		tasks = slices.Insert(slices.Delete(tasks, i, i+1), 0, "VC_MASTER_HOSTS")
	}
	var all []string
	for _, name := range tasks {
		all = append(all, split(h.env[name])...)
	}
	n.Count, n.Index = len(all), h.indexIn(all)
	switch {
	case n.Index >= 0:
	case len(tasks) == 1:
		n.Index, err = h.index("VC_TASK_INDEX", "VK_TASK_INDEX")
	default:
		err = errors.New("none of them has this pod's host name: let Volcano set the host name, or start one task")
	}
	return cmp.Or(err, n.setFirst(tasks[0], all[0]))
}

// HostFile returns the path of an MPIJob's hostfile when called in its launcher pod, and "" elsewhere. The listed
// workers run sshd and do not connect on their own.
func HostFile(environ []string) string {
	env := variablesOf(environ)
	if env["K_MPI_JOB_ROLE"] != "launcher" {
		return ""
	}
	return cmp.Or(env["OMPI_MCA_orte_default_hostfile"], env["I_MPI_HYDRA_HOST_FILE"], env["HYDRA_HOST_FILE"], "/etc/mpi/hostfile")
}
