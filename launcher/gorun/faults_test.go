package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// failureTests maps each row of docs/reference/failures.md to the test that covers it. fault is the
// row's first cell, file contains the test, and marker is text in that file that locates the test.
var failureTests = []struct{ fault, file, marker string }{
	{"A rank is killed", "launcher/gorun/testdata/script/stop.txtar", "A rank is killed externally at a random step."},
	{"A rank panics or exits with a nonzero status", "launcher/gorun/testdata/script/train.txtar", "A rank panics or exits with a nonzero status."},
	{"Several ranks or hosts are lost together", "launcher/job/restarts_test.go", "func TestRanksLostTogetherCountOnce"},
	{"A data set, hook or operator panics", "launcher/gorun/testdata/script/panics.txtar", "A panic in the program's code saves the completed steps"},
	{"A rank fails repeatedly at the same step", "launcher/gorun/testdata/script/causes.txtar", "A rank fails at the same step every time."},
	{
		"A rank is killed for running out of memory",
		"launcher/gorun/testdata/script/causes.txtar",
		"An out-of-memory kill is distinguished from any other SIGKILL.",
	},
	{
		"A rank exits with status 0 before training has finished",
		"launcher/gorun/testdata/script/joined.txtar",
		"Exiting with status 0 before training has finished is a failure.",
	},
	{"The program cannot start", "launcher/gorun/testdata/script/unstarted.txtar", "When a program cannot start, the error gives the root cause."},
	{"A rank never calls `worker.Run`", "launcher/gorun/testdata/script/joined.txtar", "Some ranks do not call worker.Run before the timeout."},
	{"Ranks disagree on a shape, a data type or the order of calls", "launcher/gorun/testdata/script/train.txtar", "One rank has a different tensor shape."},
	{
		"Only one rank calls a collective operation, such as `Evaluate` inside `if s.Rank() == 0`",
		"launcher/gorun/testdata/script/train.txtar",
		"Only one rank calls a collective operation after the last step.",
	},
	{"The model and the data differ in inputs, widths or labels", "worker/data_test.go", "func TestDataThatTheModelCantTake"},
	{"A loss or gradient is NaN or infinite", "launcher/gorun/testdata/script/train.txtar", "A NaN gradient is never applied."},
	{"A rank gets no CPU time, or its heartbeats don't arrive", "launcher/job/silence_test.go", "func TestSilentRankIsKilledSoonOnlyIfStopped"},
	{"A rank is stopped by a signal", "launcher/gorun/testdata/script/stall.txtar", "A stopped rank sends no heartbeats."},
	{"A rank hangs in your code or while writing a file", "launcher/gorun/testdata/script/stall.txtar", "A rank that hangs in its own code dumps its stacks."},
	{
		"A stalled or hung rank holds the only copy of some state",
		"launcher/gorun/testdata/script/only-copy.txtar",
		"All ranks that hold one of the optimizer shards are paused.",
	},
	{"A rank dies while sending the newest state to other ranks", "worker/recovery_test.go", "func TestInterruptedTransferKeepsTheOldState"},
	{"Both ranks that hold an optimizer shard are lost together", "worker/sharded_test.go", "func TestBothWithAPartAreLost"},
	{"A rank with a tensor-parallel shard or a pipeline stage is lost", "worker/simulation_mesh_test.go", "func TestEveryRoleIsLostAtEveryStep"},
	{"All ranks that hold one shard or stage are lost", "worker/model/roles_test.go", "func TestARoleWithoutATwinIsLost"},
	{"A job has too few ranks for its tensor and pipeline parallelism", "launcher/job/resize_test.go", "func TestADividedModelKeepsItsRanks"},
	{"A replaced rank wakes up", "launcher/gorun/testdata/script/fenced.txtar", "A replaced rank that wakes up exits and writes nothing."},
	{"A rank is a straggler", "launcher/gorun/testdata/script/slow.txtar", "A straggler is reported and replaced."},
	{"A rank is lost during validation or in other code between steps", "worker/replay_test.go", "func TestEpochsAreValidatedOnce"},
	{
		"Training finishes while some ranks are still joining",
		"launcher/gorun/testdata/script/finished.txtar",
		"A job succeeds when all its ranks have finished, even if other ranks are still joining.",
	},
	{"A rank leaves child processes running", "launcher/gorun/testdata/script/gang.txtar", "A rank's child processes are killed when the rank exits."},
	{
		"A rank's orphaned child process exits",
		"launcher/gorun/testdata/script/gang.txtar",
		"An orphaned process that exits while its rank is running does not stay a zombie.",
	},
	{"Ranks draw progress bars with carriage returns", "launcher/process/lines_test.go", "func TestADrawnLineIsShownWithinASecond"},
	{"Ranks write endless output, or output without newlines", "launcher/journal/output_test.go", "func TestASlowTerminalDoesNotBlockRanks"},
	{"You press Ctrl-C", "launcher/gorun/testdata/script/stop.txtar", "On Ctrl-C, all ranks save after the same step and exit within 5 s."},
	{"You press Ctrl-C again", "launcher/gorun/testdata/script/stop.txtar", "A second signal kills ranks that ignore the stop request."},
	{"A scheduler signals all of the job's processes", "launcher/reach/reach_test.go", "func TestSSHSurvivesASchedulersSignals"},
	{"Slurm cancels the job, or its time limit is reached", "scripts/e2e/slurm", "Slurm: the guide's commands save, return and resume"},
	{"A PBS, LSF or Grid Engine job nears its time limit", "scripts/e2e/gridengine", "Grid Engine: h_rt alone"},
	{"Grid Engine warns before it kills the job", "scripts/e2e/gridengine", "Grid Engine: qdel"},
	{"You press Ctrl-Z", "launcher/gorun/testdata/script/pause.txtar", "Ctrl-Z pauses a job on all its hosts for any length of time, and fg resumes it."},
	{
		"gorun receives SIGTERM, or its terminal closes",
		"launcher/gorun/testdata/script/stop.txtar",
		"On SIGTERM, as sent by schedulers, the exit status asks for the job to be requeued.",
	},
	{
		"A shell, `timeout` or a scheduler repeats a signal",
		"launcher/gorun/testdata/script/emergency.txtar",
		"Signals are repeated while the only rank stays in its own code for longer than the grace period.",
	},
	{
		"The job is stopped during `Evaluate`, a long step or a recovery",
		"launcher/gorun/testdata/script/emergency.txtar",
		"The job is stopped while a rank is being replaced.",
	},
	{"The job runs out of restarts, or the program returns an error", "launcher/gorun/testdata/script/emergency.txtar", "The job runs out of restarts."},
	{"The final checkpoint takes longer than `--grace`", "launcher/job/end_test.go", "func TestAStopWaitsForItsCheckpoint"},
	{"The program keeps running after `worker.Run` returns", "launcher/job/job_test.go", "func TestWorkAfterRun"},
	{"The launcher is killed", "launcher/gorun/testdata/script/hosts.txtar", "Killing the launcher leaves no process on any host."},
	{"A host, or the launcher's host, is disconnected or paused for less than a minute", "scripts/e2e/outages", "No job may fail or lose a step"},
	{"A host crashes or stays disconnected", "scripts/e2e/clusters", "ssh: a host is cut off in mid-run"},
	{"A host's processes are paused, but its kernel still responds", "launcher/job/silence_test.go", "func TestSilentHostIsGivenUpByCost"},
	{"The launcher's host or the coordinators' hosts are paused", "internal/control/silence_test.go", "func TestAPausedBrokerIsToldFromOthers"},
	{"A host reconnects after the job has given it up", "scripts/e2e/clusters", "also on h3, which is still cut off"},
	{"An elastic job loses a host", "scripts/e2e/clusters", "agents: an elastic job loses a host, which comes back"},
	{"A listed host is down when an elastic job starts", "launcher/down_hosts_test.go", "func TestElasticJobStartsWithoutAHostThatIsDown"},
	{"An agent's host gets a new address", "launcher/cluster/readdressed_test.go", "func TestDaemonExitsOnlyIfItsAddressIsReplaced"},
	{"A host joins or returns", "launcher/job/elastic_test.go", "func TestAJobGrowsOntoNewHosts"},
	{"Slurm loses one of the job's nodes", "scripts/e2e/slurm", "Slurm: a node is lost"},
	{"A Kubernetes pod is evicted, or returns with a new address", "launcher/cluster/daemon_test.go", "func TestANameOfAllHosts"},
	{"A host or its link fails repeatedly", "launcher/job/elastic_test.go", "func TestAFlappingHostCoolsDown"},
	{"An elastic job has fewer slots than `--min-np`", "launcher/job/elastic_test.go", "func TestAJobThatFindsNoHostsSavesAndEnds"},
	{"You drain a host with `gorun drain HOST`", "scripts/e2e/clusters", "agents: ranks leave a host, which is drained"},
	{"An agent receives SIGTERM, for example on preemption", "launcher/job/elastic_test.go", "func TestAHostThatIsAboutToGoIsLeft"},
	{"The network splits the hosts into two halves", "launcher/internal/replica/group_test.go", "func TestLeaderIsCutOff"},
	{"All hosts, or two of three coordinator replicas, are isolated", "launcher/job/islands_test.go", "func TestAllHostsAreCutOff"},
	{"Some hosts can send to the other hosts but receive nothing from them", "scripts/e2e/lease", "two hosts of four can send to the others, but not receive"},
	{"An ssh connection dies", "launcher/reach/reach_test.go", "func TestKilledSSHEndsTheAgent"},
	{
		"The command that ran `--detach` is killed, or you log out",
		"launcher/gorun/testdata/script/left.txtar",
		"A detached job can be followed and stopped after one of its coordinator replicas dies.",
	},
	{"A coordinator replica dies", "launcher/gorun/testdata/script/detach.txtar", "Two coordinator replicas are killed."},
	{"Two of three coordinator replicas die together", "launcher/coordinator_quorum_test.go", "func TestWhoGoesOnWithoutAQuorum"},
	{
		"The cluster loses power, or all agents are stopped",
		"launcher/gorun/testdata/script/power_cycle.txtar",
		"When all hosts are back, the job resumes its own run exactly once.",
	},
	{"The broker (the embedded NATS server) restarts", "internal/control/client_test.go", "func TestClientSurvivesARestartOfTheBroker"},
	{"Connections break while all processes are alive", "worker/run_test.go", "func TestBrokenConnectionsAreMadeAnew"},
	{"The link between two hosts fails in one or both directions", "launcher/job/links_test.go", "func TestAHostIsLeftForABrokenLink"},
	{"The link between two hosts is slow", "scripts/e2e/clusters", "ssh: a link that is slow"},
	{"A link slows down or recovers during training", "worker/slowlink_test.go", "func TestLinksChangeWhileAJobTrains"},
	{"Packets are delayed by 50 ms, reordered or occasionally lost", "launcher/membership/doubt_test.go", "func TestABadLinkIsNoDeath"},
	{"A peer stops acknowledging TCP data", "scripts/e2e/clusters", "want less than 4 s"},
	{"Data is corrupted between hosts", "collective/transport/faulty/faulty_test.go", "func flipped"},
	{"Copying gorun, the program or its files takes long", "internal/control/slow_link_test.go", "func TestFetchFitsItsPiecesToTheLink"},
	{"Clocks differ or jump", "launcher/clock_test.go", "func TestALaunchWarnsOfWrongClocks"},
	{"No host is usable", "scripts/e2e/clusters", "ssh: a host that can't be reached"},
	{"A host is listed under several names", "launcher/gorun/testdata/script/names.txtar", "All names and addresses of a host refer to the same host."},
	{
		"The host list comes from a scheduler job that has ended or is outside this container",
		"launcher/gorun/testdata/script/platforms.txtar",
		"A scheduler's variables are left over from a finished job, or were passed into a container.",
	},
	{
		"An unsupported platform starts gorun or the program on several nodes",
		"launcher/gorun/testdata/script/platforms.txtar",
		"An unsupported platform has started several nodes.",
	},
	{
		"A platform node is deleted with SIGTERM or SIGKILL, and returns",
		"launcher/gorun/testdata/script/nodes.txtar",
		"One node is deleted with SIGTERM, and another with SIGKILL.",
	},
	{"A platform's node 0 is killed", "launcher/gorun/testdata/script/nodes.txtar", "Node 0 is killed."},
	{
		"A platform node never arrives, or has the wrong key or job",
		"launcher/gorun/testdata/script/arrival.txtar",
		"Waiting for other nodes times out, and the error names the missing nodes.",
	},
	{
		"The arguments or environment are too long for a host's kernel",
		"launcher/gorun/testdata/script/sent.txtar",
		"A host whose kernel has a lower limit on arguments reports that limit.",
	},
	{"A host never confirms that it has started a rank", "launcher/job/job_test.go", "func TestARankThatIsNeverStarted"},
	{"The host list is malformed", "launcher/hosts/file_test.go", "func TestParseFileRefuses"},
	{"There are more ranks than slots", "launcher/gorun/testdata/script/hosts.txtar", "need 9 slots, have 8"},
	{"A port is in use", "launcher/cluster/daemon_test.go", "func TestPortsThatAreTakenAreNamed"},
	{"Two hosts have the same name", "launcher/gorun/testdata/script/agent.txtar", "An agent with a duplicate name is rejected."},
	{"Hosts run different versions of gorun", "launcher/gorun/testdata/script/hosts.txtar", "An agent has a different version, or receives no configuration."},
	{
		"An unauthenticated peer connects to one of the job's ports",
		"launcher/gorun/testdata/script/siege.txtar",
		"Unauthenticated peers connect to every port of a job during training.",
	},
	{"A handshake is replayed, or comes from another job", "collective/transport/tcp/security_test.go", "func TestReplay"},
	{"A peer announces a huge frame, or sends one byte at a time", "collective/transport/tcp/flood_test.go", "func TestSlowLoris"},
	{"A thousand connections arrive together", "collective/transport/tcp/flood_test.go", "func TestFlood"},
	{"The disk is full", "launcher/gorun/testdata/script/disk.txtar", "The disk is full."},
	{"A crash or power failure interrupts a checkpoint write", "worker/checkpoint/write_test.go", "func TestPowerCutAnywhere"},
	{"A rank is killed during a checkpoint write", "worker/saving_test.go", "func TestKilledWhileSaving"},
	{
		"All ranks and the launcher are killed during a checkpoint write",
		"launcher/gorun/testdata/script/checkpoints.txtar",
		"All ranks and the launcher are killed during checkpoint writes.",
	},
	{"All ranks die, and the directory also has an older run's checkpoints", "worker/saving_test.go", "func TestAllRanksDieBesideAnotherRunsCheckpoints"},
	{
		"The directory contains an older run with more steps",
		"launcher/gorun/testdata/script/runs.txtar",
		"The directory contains an older run with more steps.",
	},
	{"A replaced rank has a half-written checkpoint", "worker/checkpoint/shard_test.go", "func TestFencedRanksPublishNothing"},
	{"A checkpoint file is truncated or corrupted", "worker/checkpoint/damage_test.go", "func TestFlippedBits"},
	{"A checkpoint belongs to a different model", "launcher/gorun/testdata/script/train.txtar", "A checkpoint belongs to a different model."},
	{"A checkpoint was written in a newer format", "worker/checkpoint/damage_test.go", "func TestNewerFormatEndsTheSearch"},
	{"One shard of a checkpoint is missing or corrupted", "worker/checkpoint/shard_test.go", "func TestDamagedShards"},
	{"The checkpoint directory is deleted", "worker/saving_test.go", "func TestDeletedCheckpointDirectoryIsCreatedAgain"},
	{"Array tasks share a checkpoint directory", "launcher/gorun/testdata/script/experiments.txtar", "Array tasks share a directory and a command line."},
	{"The disk hangs", "worker/checkpoint/saver_test.go", "func TestHangingDisk"},
	{
		"`--checkpoint` has an unsupported scheme, such as `hdfs://`",
		"launcher/gorun/testdata/script/platforms.txtar",
		"An unsupported URL is rejected instead of being created as a local directory.",
	},
	{"The object store fails or hangs intermittently", "worker/checkpoint/bucket_test.go", "func TestUnreliableBucket"},
	{"Two jobs publish the same step to an object store", "worker/checkpoint/bucket_test.go", "func TestBucketIsPublishedToOnce"},
	{
		"The checkpoint directory is not shared by all hosts, or is not writable",
		"launcher/gorun/testdata/script/preflight.txtar",
		"a directory that all hosts share",
	},
}

// TestFaultsAreShown checks that every row of docs/reference/failures.md has an entry in failureTests,
// and that every entry matches both a row and an existing test.
func TestFaultsAreShown(t *testing.T) {
	root := filepath.Join("..", "..")
	page, err := os.ReadFile(filepath.Join(root, "docs", "reference", "failures.md"))
	if err != nil {
		t.Fatal(err)
	}
	var rows []string
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, " | ")
		if first, ok := strings.CutPrefix(cells[0], "| "); ok && len(cells) == 4 && first != "Failure" {
			rows = append(rows, first)
		}
	}
	for _, s := range failureTests {
		i := slices.Index(rows, s.fault)
		if i < 0 {
			t.Errorf("docs/reference/failures.md has no row %q", s.fault)
			continue
		}
		rows = slices.Delete(rows, i, i+1)
		text, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(s.file)))
		if err != nil {
			t.Errorf("%s: %v", s.fault, err)
		} else if !strings.Contains(string(text), s.marker) {
			t.Errorf("%s: %s does not contain %q", s.fault, s.file, s.marker)
		}
	}
	for _, fault := range rows {
		t.Errorf("docs/reference/failures.md: row %q has no entry in failureTests", fault)
	}
}
