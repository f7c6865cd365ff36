package kube

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kinds of objects that run a training job.
const (
	Job      = "job"      // an Indexed Job, which any cluster has
	JobSet   = "jobset"   // needs JobSet's controller
	TrainJob = "trainjob" // needs Kubeflow Trainer 2
)

// Training is a job whose nodes are pods. Each runs gorun node; the first launches.
type Training struct {
	Pod
	Kind    string
	Title   string   // what people call the program: begins a name that is derived
	Program string   // in the image
	Flags   []string // gorun's own, but for the number of ranks

	Ranks     int
	MostRanks int // with those that the job may grow by, and spares; 0 for Ranks
	PerNode   int // ranks of a pod; 0 for one, or one a GPU

	Checkpoint string // what Flags name, if anything
	InStore    bool   // it is the address of an object store

	Retries  int           // how often all pods may fail
	Deadline time.Duration // 0 for none
	Queue    string        // of Kueue

	KeySecret string // has the key; "" to have one made
	Seed      []byte // a secret from which that key is derived
}

const (
	keyFolder  = "/var/run/secrets/gorun"
	keyEntry   = "cluster.key"
	queueLabel = "kueue.x-k8s.io/queue-name"
	mostPods   = 10_000
	mostTries  = 10_000
)

// Objects are those that run the job, in the order in which they are needed.
func (t Training) Objects() ([]Object, error) {
	t.PerNode = cmp.Or(t.PerNode, max(t.GPUs, 1))
	t.CPU = cmp.Or(t.CPU, strconv.Itoa(t.PerNode))
	t.Name = cmp.Or(t.Name, slug(t.Title)+mark(t.identity()))
	if err := t.check(); err != nil {
		return nil, err
	}
	w, err := newWorkload(t.Pod, "training", keyFolder, "/dev/shm", "/tmp", "/usr/local/bin", t.Program)
	if err != nil {
		return nil, err
	}
	if t.Checkpoint != "" && !t.InStore && !lasts(t.Checkpoint, w.volumes) {
		return nil, fmt.Errorf("--checkpoint %s: no volume that can be written holds this folder, so that it would be lost with the pod: "+
			"name an object store, or a folder of a claim, as in --volume CLAIM:/runs --checkpoint /runs/digits", t.Checkpoint)
	}
	w.useAzureIdentity(t.Flags...)
	objects := w.hidden()
	if t.KeySecret == "" {
		t.KeySecret = t.Name + "-key"
		objects = append(objects, t.key(w))
	}
	switch t.Kind {
	case JobSet:
		return append(objects, t.queued(w.object(jobSetAPI, "JobSet", t.Name)).with("spec", t.jobSet(w))), nil
	case TrainJob:
		return append(objects, t.trainJob(w)...), nil
	}
	return append(objects, t.indexedJob(w)...), nil
}

// identity is all that makes this job another one. Secrets are left out: a name must not tell of them.
func (t Training) identity() string {
	names := t.variables()
	t.Seed, t.Hidden = nil, nil
	return fmt.Sprintf("%#v %q", t, names)
}

// pods is how many have room for all ranks.
func (t Training) pods() int { return (max(t.Ranks, t.MostRanks)-1)/t.PerNode + 1 }

func (t Training) check() error {
	switch {
	case !slices.Contains([]string{Job, JobSet, TrainJob}, t.Kind):
		return fmt.Errorf("--kind %q: want %s, %s or %s", t.Kind, Job, JobSet, TrainJob)
	case t.Ranks < 1:
		return fmt.Errorf("-np %d: want at least 1 rank", t.Ranks)
	case t.PerNode < 1:
		return fmt.Errorf("--per-node %d: want at least 1 rank", t.PerNode)
	case t.Ranks%t.PerNode != 0:
		return fmt.Errorf("-np %d: pods have %d ranks each: want a multiple of that, or another --per-node", t.Ranks, t.PerNode)
	case t.pods() > mostPods:
		return fmt.Errorf("%d pods: want at most %d: give each more ranks with --per-node", t.pods(), mostPods)
	case t.Retries < 0 || t.Retries > mostTries:
		return fmt.Errorf("--retries %d: want 0 to %d", t.Retries, mostTries)
	case t.Deadline != 0 && t.Deadline < time.Second:
		return fmt.Errorf("--deadline %v: want a time such as 12h, or 0 for none", t.Deadline)
	case t.Queue != "" && !(has(subdomainForm, t.Queue) && has(valueForm, t.Queue)):
		return fmt.Errorf("--queue %q: want a name as kubectl get localqueues shows it", t.Queue)
	case t.KeySecret == "" && len(t.Seed) < sha256.Size:
		return errors.New("there is nothing to make a key of: name a Secret with --key-secret")
	}
	for _, own := range t.environment(workload{}) {
		if name, _, _ := strings.Cut(own, "="); name != "HOME" && slices.Contains(t.variables(), name) {
			return fmt.Errorf("--env %s: gorun kube sets it for each pod: leave it out", name)
		}
	}
	if t.KeySecret != "" {
		if err := checkReference("--key-secret", t.KeySecret); err != nil {
			return err
		}
	}
	return cmp.Or(checkTexts(t.Flags...), checkTexts(t.Program))
}

// key is the Secret by which the job's pods know each other. One seed and one name give one key,
// so that applying it again changes nothing. Nobody can replace it under a job that runs.
func (t Training) key(w workload) Object {
	mac := hmac.New(sha256.New, t.Seed)
	mac.Write([]byte(t.Namespace + "/" + t.Name))
	return w.secret(t.KeySecret, map[string]string{keyEntry: string(mac.Sum(nil))}).with("immutable", true)
}

// environment tells gorun node what Kubernetes doesn't. The pod's own index is JOB_COMPLETION_INDEX.
func (t Training) environment(w workload) []string {
	first := t.Name + "-0"
	if t.Kind != Job {
		first = t.Name + "-" + nodeName + "-0-0"
	}
	return []string{
		"GORUN_NODES=" + strconv.Itoa(t.pods()),
		"GORUN_FIRST_NODE=" + first + "." + t.Name,
		"GORUN_KEY_FILE=" + keyFolder + "/" + keyEntry,
		"GORUN_GRACE=" + w.Grace.String(),
		"HOME=/tmp",
	}
}

// pod is the spec of each node.
func (t Training) pod(w workload) Object {
	command := slices.Concat([]string{"gorun", "node", "--np=" + strconv.Itoa(t.Ranks)}, t.Flags, []string{"--", t.Program})
	key := Object{"secretName": t.KeySecret, "defaultMode": 0o400, "items": []Object{{"key": keyEntry, "path": keyEntry}}}
	container := Object{"name": nodeName, "command": allVerbatim(command)}
	spec := w.spec(container, t.environment(w),
		volume{name: "key", kind: "secret", source: key, path: keyFolder, readOnly: true},
		volume{name: "shm", kind: "emptyDir", source: Object{"medium": "Memory"}, path: "/dev/shm"}, // else it has 64 MB
		volume{name: "tmp", kind: "emptyDir", source: Object{}, path: "/tmp"},
	)
	// The pods of a Job that was deleted may still run when another of its name begins.
	uid := Object{"fieldRef": Object{"fieldPath": "metadata.labels['batch.kubernetes.io/controller-uid']"}}
	container["env"] = append(container["env"].([]Object), Object{"name": "GORUN_JOB_ID", "valueFrom": uid})
	return spec.with("restartPolicy", "Never") // a failure policy needs that
}
