package platform

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// DefaultPort is the port that node 0 listens on unless the platform specifies one.
	DefaultPort = 7948
	// ArriveWithin is how long nodes wait for each other at startup. It allows for booting machines and pulling
	// images.
	ArriveWithin = 10 * time.Minute

	maxNodes = 1 << 16
	maxSlots = 1 << 12 // per node
)

// Here describes the machine or container that this process runs on: its environment variables, files and host
// names. [Find] and [FindStep] use it to determine this node's index in a job.
type Here struct {
	Environ []string
	Read    func(path string) ([]byte, error)
	Names   []string // the node's host name, followed by its addresses
}

// Nodes describes the nodes that a platform has started for one job, as seen from one of them.
type Nodes struct {
	Count   int    // 0 if no platform has started nodes that gorun can connect
	Least   int    // minimum number of nodes to start the job; 0 for all
	Index   int    // index of this node
	First   string // host of node 0
	Port    int    // port that node 0 listens on
	Slots   int    // ranks per node; 0 if the platform doesn't specify it
	ID      string // the platform's job ID; "" for none
	KeyFile string // "" for none

	// NoRestarts is true if a node that exits with status 75 fails the whole job instead of being restarted. This
	// is the case on SageMaker and Vertex AI.
	NoRestarts bool
}

// Name returns a name that distinguishes the job from other jobs.
func (n Nodes) Name() string {
	if n.ID == "" {
		return n.First
	}
	return n.First + " (" + n.ID + ")"
}

// node holds the environment from which a platform's job description is read.
type node struct {
	Here
	env map[string]string
}

// describers maps each variable or file that reveals a supported platform (see [Promise]) to the function that
// reads that platform's description of the job's nodes.
var describers = map[string]func(node, *Nodes) error{
	"PET_NNODES":           node.kubeflow,
	"CLUSTER_SPEC":         func(h node, n *Nodes) error { return h.cluster("CLUSTER_SPEC", n) },
	"TF_CONFIG":            func(h node, n *Nodes) error { return h.cluster("TF_CONFIG", n) },
	"SM_HOSTS":             node.sageMaker,
	resources:              node.sageMaker,
	"AZ_BATCH_HOST_LIST":   node.azure,
	"AZ_BATCH_NODE_LIST":   node.azure,
	"AZ_BATCH_MASTER_NODE": node.azure,
	"AZUREML_NODE_COUNT":   node.azure,
	"VC_*_HOSTS":           node.volcano,
	Ranked:                 node.ranks,
}

// jobIDs lists the variables in which platforms store an ID that distinguishes jobs with the same name.
var jobIDs = []string{"GORUN_JOB_ID", "TRAINING_JOB_NAME", "CLOUD_ML_JOB_ID", "AZUREML_RUN_ID", "AZ_BATCH_JOB_ID"}

// Find returns the nodes that a platform has started for this job, and this node's index among them. gorun's own
// variables take precedence over the platform's. If the result's Count is 0, the job may still have several nodes
// on a platform that gorun does not support. [Promised] detects that case.
func Find(here Here) (Nodes, error) {
	h := node{here, variablesOf(here.Environ)}
	n := Nodes{Port: DefaultPort, KeyFile: h.env["GORUN_KEY_FILE"]}
	n.Slots, _ = strconv.Atoi(h.env["PET_NPROC_PER_NODE"]) // for auto, cpu and gpu, gorun chooses the count
	n.Slots = min(max(n.Slots, 0), maxSlots)
	for _, name := range jobIDs {
		n.ID = cmp.Or(n.ID, h.env[name])
	}
	if h.env["GORUN_NODES"] != "" {
		if err := cmp.Or(h.explicit(&n), n.check()); err != nil {
			return Nodes{}, fmt.Errorf("GORUN_NODES=%s: %w", h.env["GORUN_NODES"], err)
		}
		return n, nil
	}
	for _, name := range []string{"CLUSTER_SPEC", "TF_CONFIG", "SM_HOSTS"} {
		if text := h.env[name]; text != "" && !json.Valid([]byte(text)) {
			return Nodes{}, fmt.Errorf("%s is not valid JSON, so this node can't find the other nodes: fix it, or train on one node with GORUN_NODES=1", name)
		}
	}
	p, found := Promised(h.Environ, h.Read)
	first := h.env["GORUN_FIRST_NODE"]
	switch describe := describers[p.Variable]; {
	case describe != nil:
		n.Count = p.Count
		err := describe(h, &n)
		if err == nil && first != "" {
			err = n.setFirst("GORUN_FIRST_NODE", first)
		}
		if err = cmp.Or(err, n.check()); err != nil {
			return Nodes{}, fmt.Errorf("%s: %s has started %d %s for one job, but %w", p.Variable, p.Platform, p.Count, p.Of, err)
		}
	case !found && first != "":
		return Nodes{}, fmt.Errorf("GORUN_FIRST_NODE=%s: set GORUN_NODES to the number of nodes too", first)
	}
	return n, nil
}

// check validates the node count and index.
func (n *Nodes) check() error {
	switch {
	case n.Count == 0:
	case n.Count > maxNodes:
		return fmt.Errorf("gorun supports at most %d nodes", maxNodes)
	case n.Index < 0 || n.Index >= n.Count:
		return fmt.Errorf("this node is number %d: want 0 to %d", n.Index, n.Count-1)
	}
	n.Least = min(max(n.Least, 0), n.Count)
	return nil
}

// setFirst sets node 0's address from value, which has the form HOST[:PORT]. variable is used in error messages.
func (n *Nodes) setFirst(variable, value string) error {
	if value == "" {
		return fmt.Errorf("%s is not set: set it, or GORUN_FIRST_NODE with GORUN_NODES, to the host of node 0", variable)
	}
	host, port, err := net.SplitHostPort(value)
	if err != nil {
		host, port = strings.Trim(value, "[]"), strconv.Itoa(n.Port)
	}
	odd := strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune("/,;:[]$()", r) })
	if n.Port, err = strconv.Atoi(port); err != nil || n.Port < 1 || n.Port > 65535 || host == "" || odd && net.ParseIP(host) == nil {
		return fmt.Errorf("%s has %q for node 0: want HOST or HOST:PORT", variable, value)
	}
	n.First = host
	return nil
}

// master sets node 0's address from the variables MASTER_ADDR and MASTER_PORT. prefix is prepended to both variable
// names.
func (h node) master(prefix string, n *Nodes) error {
	host, port := h.env[prefix+"MASTER_ADDR"], h.env[prefix+"MASTER_PORT"]
	if host != "" && port != "" {
		host = net.JoinHostPort(host, port)
	}
	return n.setFirst(prefix+"MASTER_ADDR", host)
}

// index returns this node's index, from the first of the variables that is set.
func (h node) index(variables ...string) (int, error) {
	for _, name := range variables {
		if text := h.env[name]; text != "" {
			i, err := strconv.Atoi(text)
			if err != nil {
				return 0, fmt.Errorf("%s is %q: want this node's number, from 0", name, text)
			}
			return i, nil
		}
	}
	return 0, fmt.Errorf("%s is not set: set it to this node's number, from 0", variables[0])
}

// indexIn returns the index of this node in hosts, or -1 if there is no unique match.
func (h node) indexIn(hosts []string) int {
	short := func(name string) string {
		if host, _, err := net.SplitHostPort(name); err == nil {
			name = host
		}
		if net.ParseIP(name) == nil {
			name, _, _ = strings.Cut(name, ".")
		}
		return strings.ToLower(name)
	}
	own := func(host string) bool {
		return slices.ContainsFunc(h.Names, func(name string) bool { return short(name) == short(host) })
	}
	i := slices.IndexFunc(hosts, own)
	if i < 0 || slices.ContainsFunc(hosts[i+1:], own) {
		return -1
	}
	return i
}

// explicit fills in n from GORUN_NODES, GORUN_NODE and GORUN_FIRST_NODE, which gorun's manifests for an Indexed Job
// and a JobSet rely on.
func (h node) explicit(n *Nodes) (err error) {
	if n.Count, err = strconv.Atoi(h.env["GORUN_NODES"]); err != nil || n.Count < 1 {
		return errors.New("want the number of nodes, at least 1")
	}
	if n.Count == 1 {
		return nil
	}
	if n.Index, err = h.index("GORUN_NODE", "JOB_COMPLETION_INDEX"); err != nil {
		return err
	}
	if h.env["GORUN_FIRST_NODE"] == "" {
		return errors.New("GORUN_FIRST_NODE is not set: set it to the host of node 0")
	}
	return n.setFirst("GORUN_FIRST_NODE", h.env["GORUN_FIRST_NODE"])
}
