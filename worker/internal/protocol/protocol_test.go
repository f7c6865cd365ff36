package protocol

import (
	"math/rand/v2"
	"testing"
)

func reduce(votes ...Vote) Vector {
	all := votes[0].Vector()
	for _, v := range votes {
		for i, w := range v.Vector() {
			all[i] = max(all[i], w)
		}
	}
	return all
}

func TestDecideChoosesWhatFollowsAStep(t *testing.T) {
	for name, c := range map[string]struct {
		a, b Vote
		step Step
		want Next
	}{
		"no request":               {want: Continue},
		"links":                    {a: Vote{LinksDue: true}, want: MeasureLinks},
		"links with a fixed rank":  {a: Vote{LinksDue: true}, b: Vote{Fixed: true}, want: Continue},
		"links without a snapshot": {a: Vote{LinksDue: true}, step: Step{NoSnapshot: true}, want: Continue},
		"resize before links":      {a: Vote{LinksDue: true}, b: Vote{Generation: 1}, want: Resize},
		"resize without snapshot":  {a: Vote{Generation: 1}, step: Step{NoSnapshot: true}, want: Continue},
		"limit before resize":      {a: Vote{Generation: 1}, step: Step{AtLimit: true}, want: Pause},
		"stop before everything":   {a: Vote{Generation: 1}, b: Vote{Stop: true}, step: Step{AtLimit: true, NoSnapshot: true}, want: Stop},
	} {
		do := Decide(reduce(c.a, c.b), c.step)
		if do.Next != c.want || do.Repair || !do.Apply || (do.Save == Save{}) != (c.want >= Pause) {
			t.Errorf("%s: %+v, want Next = %d", name, do, c.want)
		}
	}
}

func TestDecideGuardsTheState(t *testing.T) {
	hashes := []int64{-1 << 63, -1, 0, 1, 1<<63 - 1}
	for _, a := range hashes {
		for _, b := range hashes {
			if do := Decide(reduce(Vote{Hash: a}, Vote{Hash: b}, Vote{Hash: a}), Step{}); do.Repair != (a != b) {
				t.Errorf("hashes %d and %d: Repair = %v", a, b, do.Repair)
			}
		}
	}
	for _, all := range []Vector{{NonFinite: 1}, {Overflow: 1}} {
		if Decide(all, Step{}).Apply {
			t.Errorf("the step with control vector %v is applied", all)
		}
	}
}

func TestCheckpointsNeitherOverlapNorGetLost(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var c Checkpoints
	wanted := false
	for n := 1; n < 10_000; n++ {
		vote := Vote{Rank: r.IntN(3), Checkpoint: r.IntN(9) == 0, Writing: r.IntN(3) == 0}
		step := Step{Number: n, CheckpointEvery: 7, NoSnapshot: r.IntN(3) == 0}
		c.Publishing = r.IntN(9) == 0
		wanted = wanted || vote.Checkpoint || n%7 == 0
		idle := !vote.Writing && !c.Publishing
		save := Decide(reduce(Vote{}, vote), step).Save
		got := c.Advance(save)
		take, publish := wanted && idle && !c.Open && !step.NoSnapshot, idle && c.Open
		if (got == Take) != take || (got == Publish) != publish || got == Overrun && save.Writer != vote.Rank {
			t.Fatalf("%+v, %+v, %+v: action %d, want take %v and publish %v", step, vote, c, got, take, publish)
		}
		if take {
			c.Owed, wanted = false, false
		}
		c.Open = take || c.Open && !publish
	}
}

func TestPositionRepeatsOnlyUnfinishedCode(t *testing.T) {
	const first, last = 4, 8
	for _, c := range []struct {
		resumes       Stage
		done          int
		repeats, past bool
	}{
		{InBody, first, false, false},
		{InBody, first + 1, true, false},
		{InBody, last, true, false},
		{InBody, last + 1, false, true},
		{AfterBody, last, false, false},
		{NextStep, last, false, true},
		{Overtaken, last, false, false},
	} {
		p := Position{Resumes: c.resumes}
		repeats := p.RepeatsStep(c.done, first, last)
		p.FinishLoop(1, c.done, last)
		if repeats != c.repeats || p.Past != c.past {
			t.Errorf("repeats = %v and Past = %v, want %+v", repeats, p.Past, c)
		}
	}
}
