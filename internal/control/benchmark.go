package control

// BenchmarkVariable is "true" in the environment of the jobs that gorun bench scaling starts, and of their ranks.
const BenchmarkVariable = "GORUN_BENCHMARK"

// AlgorithmAuto is the value of --algorithm that chooses an all-reduce by size and by what communication costs.
const AlgorithmAuto = "auto"

// Setup describes what a rank of a benchmark ran on, and what it communicated.
type Setup struct {
	Host  string `json:"host"`
	Cores int    `json:"cores"` // that the host's ranks may use together
	// Machine identifies the CPUs that the rank may run on, and MachineCores counts them. Hosts that are
	// containers or network namespaces on the same CPUs have the same Machine. It is "" if unknown.
	Machine      string `json:"machine,omitempty"`
	MachineCores int    `json:"machine_cores"`

	Algorithm string `json:"algorithm"` // the all-reduce in use, or AlgorithmAuto
	Bytes     int64  `json:"bytes"`     // all-reduced per step
	// LatencySeconds and GBps describe the links between hosts, as the job has measured them. They are 0 on one host.
	LatencySeconds float64 `json:"latency_seconds,omitempty"`
	GBps           float64 `json:"gbps,omitempty"`
}
