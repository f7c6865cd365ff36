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
	// DefaultPort is where node 0 listens, unless the platform names a port for that.
	DefaultPort = 7948
	// ArriveWithin is how long nodes wait for each other at the start: machines boot, and pull images.
	ArriveWithin = 10 * time.Minute

	mostNodes = 1 << 16
	mostSlots = 1 << 12 // of a node
)

// Here is all that a node can tell its place from.
type Here struct {
	Environ []string
	Read    func(path string) ([]byte, error)
	Names   []string // its host name, and then its addresses
}

// Nodes is the nodes that a platform has started for one job, as one of them is told.
type Nodes struct {
	Count   int    // 0 where no platform has started any that can be joined
	Least   int    // that the job may begin with; 0 for all
	Index   int    // of this one
	First   string // host of node 0
	Port    int    // that it listens on
	Slots   int    // ranks of each; 0 where the platform doesn't say
	ID      string // that the platform has given the job; "" for none
	KeyFile string // "" for none

	// NoRestarts is set where a node's exit with status 75 fails the whole job, instead of restarting the
	// node: on SageMaker and Vertex AI.
	NoRestarts bool
}

// Name is what tells the job from others.
func (n Nodes) Name() string {
	if n.ID == "" {
		return n.First
	}
	return n.First + " (" + n.ID + ")"
}

// node is what a platform's description is read from.
type node struct {
	Here
	env map[string]string
}

// describers complete the promises that can be kept, by their variables.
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

// jobIDs are the variables in which platforms tell one job from another of the same name.
var jobIDs = []string{"GORUN_JOB_ID", "TRAINING_JOB_NAME", "CLOUD_ML_JOB_ID", "AZUREML_RUN_ID", "AZ_BATCH_JOB_ID"}

// Find says which nodes a job has. Where it finds none, Promised may still find some that can't be
// joined. gorun's own variables count before those of a platform.
func Find(here Here) (Nodes, error) {
	h := node{here, variablesOf(here.Environ)}
	n := Nodes{Port: DefaultPort, KeyFile: h.env["GORUN_KEY_FILE"]}
	n.Slots, _ = strconv.Atoi(h.env["PET_NPROC_PER_NODE"]) // auto, cpu and gpu leave it to gorun
	n.Slots = min(max(n.Slots, 0), mostSlots)
	for _, name := range jobIDs {
		n.ID = cmp.Or(n.ID, h.env[name])
	}
	if h.env["GORUN_NODES"] != "" {
		if err := cmp.Or(h.told(&n), n.check()); err != nil {
			return Nodes{}, fmt.Errorf("GORUN_NODES=%s: %w", h.env["GORUN_NODES"], err)
		}
		return n, nil
	}
	for _, name := range []string{"CLUSTER_SPEC", "TF_CONFIG", "SM_HOSTS"} {
		if text := h.env[name]; text != "" && !json.Valid([]byte(text)) {
			return Nodes{}, fmt.Errorf("%s is no JSON, so that this node can't find the others: mend it, or train alone with GORUN_NODES=1", name)
		}
	}
	p, found := Promised(h.Environ, h.Read)
	first := h.env["GORUN_FIRST_NODE"]
	switch describe := describers[p.Variable]; {
	case describe != nil:
		n.Count = p.Count
		err := describe(h, &n)
		if err == nil && first != "" {
			err = n.at("GORUN_FIRST_NODE", first)
		}
		if err = cmp.Or(err, n.check()); err != nil {
			return Nodes{}, fmt.Errorf("%s: %s has started %d %s for one job, but %w", p.Variable, p.Platform, p.Count, p.Of, err)
		}
	case !found && first != "":
		return Nodes{}, fmt.Errorf("GORUN_FIRST_NODE=%s: set GORUN_NODES to the number of nodes too", first)
	}
	return n, nil
}

// check refuses what no job can be.
func (n *Nodes) check() error {
	switch {
	case n.Count == 0:
	case n.Count > mostNodes:
		return fmt.Errorf("gorun joins %d nodes at most", mostNodes)
	case n.Index < 0 || n.Index >= n.Count:
		return fmt.Errorf("this node is number %d: want 0 to %d", n.Index, n.Count-1)
	}
	n.Least = min(max(n.Least, 0), n.Count)
	return nil
}

// at takes HOST[:PORT], which a variable has, for where node 0 is.
func (n *Nodes) at(variable, value string) error {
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

// master takes node 0 from two variables, as torch has it.
func (h node) master(prefix string, n *Nodes) error {
	host, port := h.env[prefix+"MASTER_ADDR"], h.env[prefix+"MASTER_PORT"]
	if host != "" && port != "" {
		host = net.JoinHostPort(host, port)
	}
	return n.at(prefix+"MASTER_ADDR", host)
}

// index is this node's number, from the first of some variables that is set.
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

// among is the only one of some hosts that is this one; -1 if there is none, or several.
func (h node) among(hosts []string) int {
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

// told reads gorun's own variables, which manifests set for an Indexed Job and a JobSet.
func (h node) told(n *Nodes) (err error) {
	if n.Count, err = strconv.Atoi(h.env["GORUN_NODES"]); err != nil || n.Count < 1 {
		return errors.New("want the number of nodes, from 1")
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
	return n.at("GORUN_FIRST_NODE", h.env["GORUN_FIRST_NODE"])
}
