package model_test

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// The tests in this file check that features compose: any combination trains like one undisturbed rank, through a
// kill, a resize and a resume. features_table_test.go defines the features and the network, features_job_test.go
// the training program, and features_check_test.go the comparison.

// disturbedJobs returns the standard scenario. The first job loses a rank, is resized, and ends after two epochs.
// The second job resumes on another number of ranks. The victim, the moment and the sizes vary with the features,
// but are the same in every run.
func disturbedJobs(fs featureSet) []featureJob {
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(fs))), 0))
	first := featureJob{features: fs, epochs: 2, kill: killInForward + killMoment(random.IntN(3))}
	var resizes, resumes []int
	switch fs.ranksPerReplica() {
	case 1:
		first.ranks, resizes, resumes = 3, []int{1, 2, 4}, []int{1, 2, 4}
	case 2:
		first.ranks, resizes, resumes = 6, []int{3, 5}, []int{2, 4}
	default:
		first.ranks, resizes, resumes = 8, []int{5, 9}, []int{4, 6}
	}
	first.victim = random.IntN(first.ranks)
	first.resize = resizes[random.IntN(len(resizes))]
	resumes = slices.DeleteFunc(resumes, func(n int) bool { return n == first.resize })
	return []featureJob{first, {features: fs, epochs: 3, ranks: resumes[random.IntN(len(resumes))]}}
}

// shortScenarios are the subtests that run if testsize.Small.
var shortScenarios = []string{
	"TestFeaturePairs/ShardOptimizer+Divided",
	"TestFeaturePairs/ShardOptimizer+Stages",
	"TestFeaturePairs/ShardParameters+Split",
	"TestFeaturePairs/ShardParameters+Sparse",
	"TestFeaturePairs/ShardParameters+Wire",
	"TestFeaturePairs/ShareState+KeepBest",
	"TestFeaturePairs/Divided+Average",
	"TestFeaturePairs/Average+LoRA",
	"TestFeaturePairs/ShareState+Muon",
	"TestFeaturesWithMuon/Split+ShardParameters+Muon",
	"TestFeaturesWithMuon/Split+SecondCopy+Muon/rank 0 of 2",
	"TestFeaturesIn3DParallelism/Split+Stages+ShardOptimizer/rank 0 of 8",
	"TestFeaturesAllAtOnce/" + allFeatures,
	"TestFeaturesWithBuffersInSecondCopy/Split+SecondCopy+ShardOptimizer+BatchNorm/rank 0 of 2",
	"TestFeaturesChangeOnResume/Divided",
}

const allFeatures = "Split+Stages+ShardParameters+Divided+Sparse+Average+KeepBest+Recompute+Accumulate+SecondCopy"

// testScenario runs the jobs as a subtest.
func testScenario(t *testing.T, name string, jobs ...featureJob) {
	if testsize.Small() && !slices.Contains(shortScenarios, t.Name()+"/"+name) {
		return
	}
	t.Run(name, func(t *testing.T) { runAndCompare(t, jobs...) })
}

func testDisturbed(t *testing.T, fs featureSet) { testScenario(t, string(fs), disturbedJobs(fs)...) }

// testEveryVictim kills each rank in a job of its own.
func testEveryVictim(t *testing.T, fs featureSet, ranks int) {
	for victim := range ranks {
		j := featureJob{features: fs, ranks: ranks, epochs: 2, victim: victim, kill: killInForward + killMoment((victim+len(fs))%3)}
		testScenario(t, fmt.Sprintf("%s/rank %d of %d", fs, victim, ranks), j)
	}
}

func TestFeaturesAlone(t *testing.T) {
	for _, f := range matrixFeatures {
		testDisturbed(t, featureSet(f.name))
	}
}

func TestFeaturePairs(t *testing.T) {
	for i, a := range matrixFeatures {
		for _, b := range matrixFeatures[i+1:] {
			if fs := featureSet(a.name + "+" + b.name); !fs.refused() {
				testDisturbed(t, fs)
			}
		}
	}
}

func TestFeaturePairsThatAreRefused(t *testing.T) {
	for _, pair := range refusedPairs {
		t.Run(string(pair), func(t *testing.T) {
			pair.skipIfUnavailable(t)
			r, err := featureJob{features: pair, ranks: 2, epochs: 1}.run("")
			if err == nil || len(r.applied) > 0 {
				t.Fatalf("the job applied %d steps and ended with %v, want an error before the first step", len(r.applied), err)
			}
			for _, name := range pair.names() {
				if !strings.Contains(err.Error(), name) {
					t.Errorf("the error doesn't name %s: %v", name, err)
				}
			}
		})
	}
}

func TestFeaturesWithEveryWireType(t *testing.T) {
	for _, name := range dividingFeatures {
		testDisturbed(t, featureSet(name+"+WireFloat16"))
		testDisturbed(t, featureSet(name+"+WireBlock8"))
	}
}

func TestFeaturesWithEveryPipelineSchedule(t *testing.T) {
	for _, schedule := range []featureSet{"1F1B", "GPipe", "Interleaved", "ZeroBubble"} {
		testDisturbed(t, "Stages+"+schedule+"+ShardParameters")
		testDisturbed(t, "Stages+"+schedule+"+Divided")
	}
}

func TestFeaturesIn3DParallelism(t *testing.T) {
	for _, fs := range []featureSet{"Split+Stages+ShardOptimizer", "Split+Stages+ShardParameters"} {
		testEveryVictim(t, fs, 8)
		testEveryVictim(t, fs+"+SecondCopy", 4)
	}
}

func TestFeaturesAllAtOnce(t *testing.T) {
	testDisturbed(t, allFeatures)
	testEveryVictim(t, allFeatures, 4)
}

// Muon sends each update direction from the rank that computes it to all other holders of the matrix.
func TestFeaturesWithMuon(t *testing.T) {
	for _, fs := range []featureSet{"Split+ShardOptimizer+Muon", "Split+ShardParameters+Muon", allFeatures + "+Muon"} {
		testDisturbed(t, fs)
	}
	testEveryVictim(t, "Split+SecondCopy+Muon", 2)
	testEveryVictim(t, "Split+ShardOptimizer+Muon", 5) // with a spare
	testEveryVictim(t, "Split+Stages+ShardParameters+SecondCopy+Muon", 4)
}

// On two ranks, the second copy is the only other one. It must include the batch norms' running statistics, which
// no optimizer updates.
func TestFeaturesWithBuffersInSecondCopy(t *testing.T) {
	for _, fs := range []featureSet{"", "Split+", "Stages+"} {
		testEveryVictim(t, fs+"SecondCopy+BatchNorm", 2)
		testEveryVictim(t, fs+"SecondCopy+ShardOptimizer+BatchNorm", 2)
	}
	testDisturbed(t, "SecondCopy+ShardOptimizer+BatchNorm")
}

// Each job trains one epoch, starting from a checkpoint that was written with a different division of the state.
func TestFeaturesChangeOnResume(t *testing.T) {
	type launch struct {
		features featureSet
		ranks    int
	}
	for _, launches := range [][]launch{
		{{"ShardOptimizer", 5}, {"Split+Stages", 4}, {"ShardParameters", 3}, {"", 1}},
		{{"Muon", 2}, {"Split+Stages+Muon", 4}, {"ShardParameters+Muon", 3}, {"ShareState+Muon", 2}},
		{{"Divided", 3}, {"SparseUsers", 1}, {"Divided", 2}},
		{{"ShareState+Average+KeepBest", 2}, {"Split+Average+KeepBest", 5}, {"ShareState+Average+KeepBest", 3}},
		{{"Split+Stages+ShardParameters", 8}, {"ShardOptimizer", 3}, {"Stages+ShardOptimizer", 6}, {"Split+ShardParameters", 6}},
		{{"Divided+ShardParameters+Average+KeepBest", 3}, {"SparseUsers+Split+Average+KeepBest", 2}, {"Divided+Stages+ShardOptimizer+Average+KeepBest", 6}},
	} {
		var jobs []featureJob
		for i, l := range launches {
			jobs = append(jobs, featureJob{features: l.features, ranks: l.ranks, epochs: i + 1})
		}
		testScenario(t, string(launches[0].features), jobs...)
	}
}

// A program may call Evaluate before its loop over Steps. A replacement rank then evaluates before it has trained.
func TestFeaturesWithEvaluateBeforeSteps(t *testing.T) {
	for _, fs := range []featureSet{
		"Average", "ShardOptimizer", "ShardParameters", "ShareState", "Split", "Stages", "Divided",
		"Divided+ShardParameters", "Split+Stages+ShardOptimizer", "Split+Stages+ShardParameters+Divided+Average",
	} {
		jobs := disturbedJobs(fs)
		for i := range jobs {
			jobs[i].evaluateFirst = true
		}
		testScenario(t, string(fs), jobs...)
	}
}
