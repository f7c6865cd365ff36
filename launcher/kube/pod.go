package kube

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Nobody is the ID of the non-root user in gorun's images.
const Nobody = 65532

// Pod holds the options that training pods and serving pods have in common.
type Pod struct {
	Name      string // name of the objects; "" derives one
	Namespace string // "" for the namespace of kubectl's context
	Labels    []string

	Image       string
	PullSecrets []string
	Args        []string
	User        int64
	Account     string        // the service account
	Grace       time.Duration // time between SIGTERM and SIGKILL; 0 for a default that suits the nodes

	Env        []string          // NAME=VALUE
	Hidden     map[string]string // environment variables whose values are stored in a Secret
	EnvSecrets []string          // Secrets whose entries all become environment variables
	Volumes    []string          // [secret/|configmap/]NAME:/PATH[:ro]

	CPU, Memory string // per pod, in Kubernetes quantity syntax
	GPUs        int
	Spot        string   // provider of spot nodes, one of Spots
	Selectors   []string // KEY=VALUE
	Tolerations []string // KEY or KEY=VALUE
}

// Labels that gorun sets.
const (
	instanceLabel  = "app.kubernetes.io/instance"
	componentLabel = "app.kubernetes.io/component"
	managerLabel   = "app.kubernetes.io/managed-by"

	azureIdentityLabel = "azure.workload.identity/use"
)

// A workload holds the validated options of a training job's or model server's pods, with their final name and the
// labels, volumes and node selection that follow from those options.
type workload struct {
	Pod
	selector Object // matches exactly this workload's pods
	labels   Object
	volumes  []volume
	placing  Object // pod spec fields that select nodes
}

// newWorkload validates p, which must have a name. Volumes must not hide any of the paths in taken.
func newWorkload(p Pod, component string, taken ...string) (w workload, err error) {
	w = workload{Pod: p, selector: Object{instanceLabel: p.Name, componentLabel: component}}
	if err := p.check(); err != nil {
		return w, err
	}
	if w.labels, err = pairs("--label", p.Labels); err != nil {
		return w, err
	}
	for _, own := range []string{instanceLabel, componentLabel} {
		if w.labels[own] != nil {
			return w, fmt.Errorf("--label %s: gorun finds its pods with this label: choose another", own)
		}
	}
	w.labels[managerLabel] = cmp.Or(w.labels[managerLabel], any("gorun"))
	maps.Copy(w.labels, w.selector)
	if w.volumes, err = parseVolumes(p.Volumes, taken); err != nil {
		return w, err
	}
	w.Grace = cmp.Or(p.Grace, spots[p.Spot].grace, defaultGrace).Round(time.Second)
	w.placing, err = p.placement()
	return w, err
}

// useAzureIdentity adds the label that AKS requires for workload identity, if the workload has a service account
// and appears to run on Azure. One sign of Azure is an Azure URL in the program's arguments or in gorun's own
// flags. The caller passes those flags, because Pod does not hold them.
func (w workload) useAzureIdentity(flags ...string) {
	inAzure := func(arg string) bool { return strings.Contains(arg, "az://") || strings.Contains(arg, ".azurecr.io/") }
	if w.Account != "" && (w.Spot == "aks" || slices.ContainsFunc(slices.Concat(flags, w.Args, w.Env, []string{w.Image}), inAzure)) {
		w.labels[azureIdentityLabel] = cmp.Or(w.labels[azureIdentityLabel], any(text("true")))
	}
}

func (p Pod) check() error {
	switch {
	case p.Image == "":
		return errors.New("no image given: specify one with --image HOST/NAME:TAG")
	case !matches(imageForm, p.Image) || strings.Contains(p.Image, "://") || strings.HasSuffix(p.Image, ".tar"):
		return fmt.Errorf("--image %q: want HOST/NAME:TAG, as in ghcr.io/me/digits:1", p.Image)
	case p.Namespace != "" && !matches(labelForm, p.Namespace):
		return fmt.Errorf("--namespace %q: want at most 63 lowercase letters, digits and -", p.Namespace)
	case p.CPU != "" && !matches(quantityForm+`|[1-9][0-9]*m`, p.CPU):
		return fmt.Errorf("--cpu %q: want the CPU cores per pod, as in 4, 0.5 or 500m", p.CPU)
	case p.Memory != "" && !matches(quantityForm+`[MGT]i?`, p.Memory):
		return fmt.Errorf("--memory %q: want the memory per pod, as in 512Mi or 16Gi", p.Memory)
	case p.GPUs < 0:
		return fmt.Errorf("--gpus %d: want 0 or more", p.GPUs)
	case p.User < 0 || p.User >= 1<<31:
		return fmt.Errorf("--user %d: want a numeric user ID, 0 for root", p.User)
	case p.Grace != 0 && p.Grace < time.Second:
		return fmt.Errorf("--grace %v: want at least 1s", p.Grace)
	}
	wrong := []error{checkName(p.Name), checkTexts(p.Args...), checkTexts(p.Env...), checkTexts(p.Volumes...)}
	if p.Account != "" {
		wrong = append(wrong, checkReference("--service-account", p.Account))
	}
	for _, name := range p.PullSecrets {
		wrong = append(wrong, checkReference("--pull-secret", name))
	}
	for _, name := range p.EnvSecrets {
		wrong = append(wrong, checkReference("--env-from", name))
	}
	for _, name := range p.variables() {
		if !matches(variableForm, name) {
			wrong = append(wrong, fmt.Errorf("--env %q: want a name of letters, digits and _, as in -x SEED=1", name))
		}
	}
	return cmp.Or(wrong...)
}

// variables returns the names of the environment variables that the user sets.
func (p Pod) variables() []string {
	names := slices.Sorted(maps.Keys(p.Hidden))
	for _, pair := range p.Env {
		name, _, _ := strings.Cut(pair, "=")
		names = append(names, name)
	}
	return names
}

// object returns a Kubernetes resource with the given API version, kind and name, and with the workload's labels
// and namespace. It has no spec yet.
func (w workload) object(version, kind, name string) Object {
	return Object{
		"apiVersion": version, "kind": kind,
		"metadata": Object{"name": name, "labels": maps.Clone(w.labels)}.with("namespace", w.Namespace),
	}
}

// secret returns a Secret with the given entries.
func (w workload) secret(name string, entries map[string]string) Object {
	data := Object{}
	for key, value := range entries {
		data[key] = text(base64.StdEncoding.EncodeToString([]byte(value)))
	}
	return w.object("v1", "Secret", name).with("data", data)
}

// hiddenName returns the name of the Secret that holds the pods' secret environment variables (Pod.Hidden).
func (w workload) hiddenName() string { return w.Name + "-env" }

// hidden returns the Secret that holds the pods' secret environment variables (Pod.Hidden), or nil if there are
// none.
func (w workload) hidden() []Object {
	if len(w.Hidden) == 0 {
		return nil
	}
	return []Object{w.secret(w.hiddenName(), w.Hidden)}
}

// environment returns the container's environment variables, sorted by name. It merges own, the NAME=VALUE pairs
// that gorun sets, with the user's variables, which take precedence.
func (w workload) environment(own []string) (env []Object) {
	all := map[string]Object{}
	for _, pair := range slices.Concat(own, w.Env) {
		name, value, _ := strings.Cut(pair, "=")
		all[name] = Object{"name": name, "value": verbatim(value)}
	}
	for name := range w.Hidden {
		all[name] = Object{"name": name, "valueFrom": Object{"secretKeyRef": Object{"name": w.hiddenName(), "key": name}}}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		env = append(env, all[name])
	}
	return env
}

// resources returns the container's CPU, memory and GPU resources. Requests equal limits, because gorun sizes its
// thread pools by the limit and the slowest rank sets the pace for all ranks.
func (w workload) resources() Object {
	amounts := Object{"cpu": text(cmp.Or(w.CPU, "1"))}.with("memory", w.Memory)
	if w.GPUs > 0 {
		amounts[gpuResource] = w.GPUs
	}
	return Object{"requests": amounts, "limits": amounts}
}

// spec returns a pod spec that runs container, and fills in the container's image, arguments, resources,
// environment and mounts. env and own are the variables and volumes that gorun adds to the user's. Unless the user
// is root, the pod meets the "restricted" Pod Security Standard.
func (w workload) spec(container Object, env []string, own ...volume) Object {
	var volumes, mounts, from, pulls []Object
	for _, v := range slices.Concat(own, w.volumes) {
		if !slices.ContainsFunc(volumes, func(o Object) bool { return o["name"] == v.name }) {
			volumes = append(volumes, Object{"name": v.name, v.kind: v.source})
		}
		mounts = append(mounts, v.mount())
	}
	for _, name := range w.EnvSecrets {
		from = append(from, Object{"secretRef": Object{"name": name}})
	}
	for _, name := range w.PullSecrets {
		pulls = append(pulls, Object{"name": name})
	}
	security := Object{"runAsUser": w.User, "runAsGroup": w.User, "seccompProfile": Object{"type": "RuntimeDefault"}}
	if w.User != 0 {
		security["runAsNonRoot"] = true
		security["fsGroup"] = w.User                       // allows reading Secrets and writing to volume claims
		security["fsGroupChangePolicy"] = "OnRootMismatch" // otherwise every start walks the whole data set
		container["securityContext"] = Object{"allowPrivilegeEscalation": false, "capabilities": Object{"drop": []string{"ALL"}}}
	}
	container.with("image", text(w.Image)).with("args", allVerbatim(w.Args)).with("resources", w.resources()).
		with("env", w.environment(env)).with("envFrom", from).with("volumeMounts", mounts).
		with("terminationMessagePolicy", "FallbackToLogsOnError")
	spec := Object{
		"containers": []Object{container}, "securityContext": security,
		"terminationGracePeriodSeconds": int64(w.Grace / time.Second),
		"automountServiceAccountToken":  w.Account != "",
		"enableServiceLinks":            false, // a Service called gorun would set GORUN_* variables
	}.with("volumes", volumes).with("imagePullSecrets", pulls).with("serviceAccountName", w.Account)
	maps.Copy(spec, w.placing)
	return spec
}
