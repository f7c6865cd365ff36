package control

// BenchmarkVariable is the environment variable that is "true" in the jobs that gorun bench scaling starts, and in
// their ranks.
const BenchmarkVariable = "GORUN_BENCHMARK"

// AlgorithmAuto is the --algorithm value that selects the all-reduce algorithm by message size and communication
// cost.
const AlgorithmAuto = "auto"

// Setup describes the conditions under which a rank of a benchmark job runs: its host and CPU cores, the all-reduce
// algorithm, the bytes reduced per step, and the measured network speed.
type Setup struct {
	Host  string `json:"host"`
	Cores int    `json:"cores"` // CPU cores available to all ranks on the host together
	// Machine identifies the CPUs that the rank may run on, and MachineCores counts them. Hosts that are
	// containers or network namespaces on the same CPUs have the same Machine. It is "" if unknown.
	Machine      string `json:"machine,omitempty"`
	MachineCores int    `json:"machine_cores"`

	Algorithm string `json:"algorithm"` // the all-reduce in use, or AlgorithmAuto
	Bytes     int64  `json:"bytes"`     // all-reduced per step
	// LatencySeconds and GBps are the measured latency and bandwidth between hosts. Both are 0 in a single-host
	// job.
	LatencySeconds float64 `json:"latency_seconds,omitempty"`
	GBps           float64 `json:"gbps,omitempty"`
}
