package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// shown says which test shows what docs/reference/failures.md promises: a file, and words in it that lead
// to the place.
var shown = []struct{ fault, file, words string }{
	{"a rank is killed", "launcher/gorun/testdata/script/stop.txtar", "A rank is killed from outside at any step: nothing is lost."},
	{"a rank panics or exits with a status", "launcher/gorun/testdata/script/train.txtar", "So it is when one panics or exits."},
	{"a rank fails at the same step again", "launcher/gorun/testdata/script/causes.txtar", "It fails at the same step each time"},
	{"a rank is killed for memory", "launcher/gorun/testdata/script/causes.txtar", "Killed for memory by the kernel"},
	{"a rank ends with 0 before all have finished", "launcher/gorun/testdata/script/joined.txtar", "Status 0 is no success without a finish."},
	{"the program can't be started: its interpreter is missing, it is for another processor, nothing may run in its folder", "launcher/gorun/testdata/script/unstarted.txtar", "Why a program can't run is told by its real cause."},
	{"a rank never calls `worker.Run`", "launcher/gorun/testdata/script/joined.txtar", "Not all call worker.Run in time."},
	{"ranks disagree on a shape, a type or the order of calls", "launcher/gorun/testdata/script/train.txtar", "One rank has another shape"},
	{"one rank alone calls what all have to, such as `Evaluate` under `if s.Rank() == 0`", "launcher/gorun/testdata/script/train.txtar", "One rank calls after the last step what all have to"},
	{"model and data don't match: inputs, widths or labels", "worker/match_test.go", "func TestDataThatTheModelCantTake"},
	{"a loss or gradient is not finite", "launcher/gorun/testdata/script/train.txtar", "A gradient that is not a number is never applied."},
	{"both ranks with a part of a [sharded optimizer](../guides/training.md#an-optimizers-memory-on-many-ranks) are lost at once", "worker/sharded_test.go", "func TestBothWithAPartAreLost"},
	{"a rank with a part or a stage of a [divided model](../guides/parallelism.md#lost-ranks-and-other-sizes) is lost", "worker/roles_simulation_test.go", "func TestEveryRoleIsLostAtEveryStep"},
	{"all ranks with one role of a divided model are lost", "worker/model/roles_test.go", "func TestARoleWithoutATwinIsLost"},
	{"a job is to have fewer ranks than its divided model needs", "launcher/job/resize_test.go", "func TestADividedModelKeepsItsRanks"},
	{"a rank that was replaced wakes up", "launcher/gorun/testdata/script/fenced.txtar", "the rank ends by itself, and writes nothing"},
	{"a rank is slower than the others", "launcher/gorun/testdata/script/slow.txtar", "A rank that works much longer than the others"},
	{"a rank stops, or gives no sign of life", "launcher/gorun/testdata/script/stall.txtar", "A rank that is stopped gives no sign of life"},
	{"a rank hangs in its own code, or writing a file", "launcher/gorun/testdata/script/stall.txtar", "One that hangs in its own code says where."},
	{"several ranks or hosts are lost at once", "launcher/job/restarts_test.go", "func TestRanksLostTogetherCountOnce"},
	{"a rank that stops or hangs holds the only copy of some state", "launcher/gorun/testdata/script/only-copy.txtar", "The job waits for them, and loses no step."},
	{"a host is paused: its processes stand still, and its kernel answers", "launcher/job/copies_test.go", "func TestHowLongAPausedHostIsWaitedFor"},
	{"gorun's own host is paused, or those of a detached job's keepers", "internal/control/paused_test.go", "func TestAPausedBrokerIsToldFromOthers"},
	{"a rank dies while the newest state is on its way to others", "worker/sync_test.go", "func TestHalfAStateIsWorthNothing"},
	{"a rank is lost while an epoch is validated, or in other code between two steps", "worker/replay_test.go", "func TestEpochsAreValidatedOnce"},
	{"ranks are still to join when the others have finished", "launcher/gorun/testdata/script/finished.txtar", "also while others are still on their way"},
	{"a folder has an older run with more steps", "launcher/gorun/testdata/script/runs.txtar", "A folder has an older run with more steps."},
	{"ranks leave processes behind", "launcher/gorun/testdata/script/gang.txtar", "What a rank leaves behind goes with it."},
	{"processes that ranks left behind end", "launcher/gorun/testdata/script/gang.txtar", "stays no zombie"},
	{"ranks draw progress bars with carriage returns", "launcher/process/lines_test.go", "func TestADrawnLineIsShownWithinASecond"},
	{"ranks write without end or without newlines", "launcher/journal/output_test.go", "func TestASlowTerminalDoesNotBlockRanks"},
	{"Ctrl-C", "launcher/gorun/testdata/script/stop.txtar", "Ctrl-C: all ranks save after the same step"},
	{"Ctrl-C a second time", "launcher/gorun/testdata/script/stop.txtar", "A second signal doesn't wait for ranks that don't obey."},
	{"a signal is repeated, as by a shell, `timeout` or a scheduler", "launcher/gorun/testdata/script/emergency.txtar", "Signals are repeated"},
	{"a stop comes during `Evaluate`, a long step, or while a rank is being replaced", "launcher/gorun/testdata/script/emergency.txtar", "A stop comes while a rank is being replaced"},
	{"the job fails while ranks hold the state: restarts are used up, or the program returns an error", "launcher/gorun/testdata/script/emergency.txtar", "Restarts are used up"},
	{"the last checkpoint takes longer than `--grace`", "launcher/job/end_test.go", "func TestAStopWaitsForItsCheckpoint"},
	{"the program works on after `worker.Run`", "launcher/job/job_test.go", "func TestWorkAfterRun"},
	{"Ctrl-Z", "launcher/gorun/testdata/script/pause.txtar", "Ctrl-Z pauses a job on all its hosts"},
	{"SIGTERM, or a closed terminal", "launcher/gorun/testdata/script/stop.txtar", "SIGTERM, as schedulers send it"},
	{"gorun is killed", "launcher/gorun/testdata/script/hosts.txtar", "Killing gorun leaves nothing anywhere."},
	{"a host dies or is cut off", "scripts/clusters", "ssh: a host is cut off in mid-run"},
	{"a host is cut off and heals", "scripts/clusters", "also on h3, which is still cut off"},
	{"an elastic job loses a host", "scripts/clusters", "agents: an elastic job loses a host, which comes back"},
	{"a host joins, or is back", "launcher/job/elastic_test.go", "func TestAJobGrowsOntoNewHosts"},
	{"a host, or the link to it, comes and goes", "launcher/job/elastic_test.go", "func TestAFlappingHostCoolsDown"},
	{"an elastic job has slots for fewer than `--min-np`", "launcher/job/elastic_test.go", "func TestAJobThatFindsNoHostsSavesAndEnds"},
	{"Slurm loses a node of the job", "scripts/clusters", "Slurm: a node is lost"},
	{"a pod in Kubernetes is evicted, or comes back with another address", "launcher/cluster/daemon_test.go", "func TestANameOfAllHosts"},
	{"a host is to be left (`gorun drain HOST`)", "scripts/clusters", "agents: ranks leave a host, which is drained"},
	{"an agent is stopped by SIGTERM, as where a machine is preempted", "launcher/job/elastic_test.go", "func TestAHostThatIsAboutToGoIsLeft"},
	{"half of the hosts are cut off from the other half", "internal/replica/group_test.go", "func TestLeaderIsCutOff"},
	{"all hosts are cut off from each other, or two of three keepers", "launcher/job/islands_test.go", "func TestAllHostsAreCutOff"},
	{"one host, or half of them, hears nothing from the others, who hear it", "scripts/lease", "two hosts of four hear nothing from the others, who hear them"},
	{"an ssh connection dies", "launcher/reach/reach_test.go", "func TestKilledSSHEndsTheAgent"},
	{"gorun is killed, or logs out, after `--detach`", "launcher/gorun/testdata/script/left.txtar", "A job that was left to keepers is followed and stopped"},
	{"a keeper of a detached job dies", "launcher/gorun/testdata/script/detach.txtar", "Two keepers are killed"},
	{"two of three keepers die at once", "launcher/keeper_quorum_test.go", "func TestWhoGoesOnWithoutAQuorum"},
	{"the power of a cluster fails, or all its agents are stopped", "launcher/gorun/testdata/script/power_cycle.txtar", "With all of them it resumes its own run, once."},
	{"the broker restarts", "internal/control/client_test.go", "func TestClientSurvivesARestartOfTheBroker"},
	{"connections break and all processes live", "worker/run_test.go", "func TestBrokenConnectionsAreMadeAnew"},
	{"two hosts don't reach each other, or one of them not the other, and everybody else reaches both", "launcher/job/links_test.go", "func TestAHostIsLeftForABrokenLink"},
	{"a link between two hosts is slow", "scripts/clusters", "ssh: a link that is slow"},
	{"a link gets slow while a job runs, or is mended", "worker/slowlink_test.go", "func TestLinksChangeWhileAJobTrains"},
	{"packets take 50 ms more, come in another order, or are lost now and then", "launcher/membership/doubt_test.go", "func TestABadLinkIsNoDeath"},
	{"a peer acknowledges nothing", "scripts/clusters", "want less than 4 s"},
	{"bytes change on the way between hosts", "collective/transport/faulty/faulty_test.go", "func flipped"},
	{"clocks differ or jump", "launcher/clock_test.go", "func TestALaunchWarnsOfWrongClocks"},
	{"no host can be used", "scripts/clusters", "ssh: a host that can't be reached"},
	{"a host is listed under several names", "launcher/gorun/testdata/script/names.txtar", "A host is one host under all its names and addresses."},
	{"the host list is that of a scheduler's job that is over, or of one outside of this container", "launcher/gorun/testdata/script/platforms.txtar", "A scheduler's variables are left from a job that is over"},
	{"a platform starts gorun or the program on several nodes, in a way that gorun doesn't understand", "launcher/gorun/testdata/script/platforms.txtar", "A platform has started several nodes"},
	{"a platform's node is deleted, by SIGTERM or SIGKILL, and returns", "launcher/gorun/testdata/script/nodes.txtar", "A node is deleted by SIGTERM, and another by SIGKILL"},
	{"a platform's node 0 is killed", "launcher/gorun/testdata/script/nodes.txtar", "Node 0 is killed."},
	{"a platform's node never comes, or has another key or job", "launcher/gorun/testdata/script/arrival.txtar", "Waits are bounded, and say whom they are for."},
	{"a host's kernel takes no arguments or environment of that length", "launcher/gorun/testdata/script/sent.txtar", "A host whose kernel takes less says so."},
	{"a host never says whether it has started a rank", "launcher/job/job_test.go", "func TestARankThatIsNeverStarted"},
	{"a bad host list", "launcher/hosts/file_test.go", "func TestParseFileRefuses"},
	{"more ranks than slots", "launcher/gorun/testdata/script/hosts.txtar", "need 9 slots, have 8"},
	{"a port is taken", "launcher/cluster/daemon_test.go", "func TestPortsThatAreTakenAreNamed"},
	{"two hosts have one name", "launcher/gorun/testdata/script/agent.txtar", "A second one of a name is told so"},
	{"hosts have different versions of gorun", "launcher/gorun/testdata/script/hosts.txtar", "An agent of another version"},
	{"a stranger connects to a port of the job", "launcher/gorun/testdata/script/siege.txtar", "Strangers attack every port of a job while it trains"},
	{"handshakes are recorded and played again, or come from another job", "collective/transport/tcp/security_test.go", "func TestReplay"},
	{"frames have lengths without end, or come a byte at a time", "collective/transport/tcp/flood_test.go", "func TestSlowLoris"},
	{"a thousand connections at once", "collective/transport/tcp/flood_test.go", "func TestFlood"},
	{"the disk is full", "launcher/gorun/testdata/script/disk.txtar", "A full disk."},
	{"the process or the power ends while one is written", "worker/checkpoint/write_test.go", "func TestPowerCutAnywhere"},
	{"a file was cut off or bits have changed", "worker/checkpoint/damage_test.go", "func TestFlippedBits"},
	{"a checkpoint is another model's", "launcher/gorun/testdata/script/train.txtar", "A checkpoint of another model."},
	{"a checkpoint was written by a newer gorun", "worker/checkpoint/damage_test.go", "func TestNewerFormatEndsTheSearch"},
	{"a rank is killed while one is written", "worker/saving_test.go", "func TestKilledWhileSaving"},
	{"all ranks and gorun are killed while one is written", "launcher/gorun/testdata/script/checkpoints.txtar", "All ranks and gorun are killed while they write"},
	{"all ranks die at once beside an older run's checkpoints", "worker/saving_test.go", "func TestAllRanksDieBesideAnotherRunsCheckpoints"},
	{"a rank that was replaced has one half written", "worker/checkpoint/shard_test.go", "func TestFencedRanksPublishNothing"},
	{"a rank's file of several is lost or altered", "worker/checkpoint/shard_test.go", "func TestDamagedShards"},
	{"`--checkpoint` names a store that gorun can't use, such as `hdfs://`", "launcher/gorun/testdata/script/platforms.txtar", "What is no path of a file would become a folder of that name."},
	{"the object store fails or hangs now and then", "worker/checkpoint/bucket_test.go", "func TestUnreliableBucket"},
	{"two jobs publish one step in an object store", "worker/checkpoint/bucket_test.go", "func TestBucketIsPublishedToOnce"},
	{"hosts don't share the folder", "launcher/gorun/testdata/script/preflight.txtar", "a folder that all hosts share"},
	{"the disk hangs", "worker/checkpoint/saver_test.go", "func TestHangingDisk"},
}

// TestFaultsAreShown keeps docs/reference/failures.md and the tests together: a row without a test, or a
// test that is gone, is named.
func TestFaultsAreShown(t *testing.T) {
	root := filepath.Join("..", "..")
	page, err := os.ReadFile(filepath.Join(root, "docs", "reference", "failures.md"))
	if err != nil {
		t.Fatal(err)
	}
	var rows []string
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, " | ")
		if first, ok := strings.CutPrefix(cells[0], "| "); ok && len(cells) == 4 && first != "what goes wrong" {
			rows = append(rows, first)
		}
	}
	for _, s := range shown {
		i := slices.Index(rows, s.fault)
		if i < 0 {
			t.Errorf("docs/reference/failures.md has no row %q", s.fault)
			continue
		}
		rows = slices.Delete(rows, i, i+1)
		text, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(s.file)))
		if err != nil {
			t.Errorf("%s: %v", s.fault, err)
		} else if !strings.Contains(string(text), s.words) {
			t.Errorf("%s: %s has no %q", s.fault, s.file, s.words)
		}
	}
	for _, fault := range rows {
		t.Errorf("docs/reference/failures.md: %q has no test in the table here", fault)
	}
}
