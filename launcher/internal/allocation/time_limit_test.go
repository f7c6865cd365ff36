package allocation

import (
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

const (
	inPBS = "PBS_NODEFILE=nodes PBS_JOBID=7.head PBS_QUEUE=q "
	inLSF = "LSB_DJOB_HOSTFILE=nodes LSB_JOBID=7 "
	inSGE = "PE_HOSTFILE=pe JOB_ID=7 SGE_JOB_SPOOL_DIR=spool QUEUE=q HOSTNAME=n1 "
)

var now = time.Unix(1e9, 0)

// answers holds the output of a scheduler's commands, by command line.
type answers map[string]string

// in returns the Sources of a job that started a minute before now.
func (a answers) in(environ string) Sources {
	files := fstest.MapFS{
		"nodes":        {Data: []byte("n1\nn2\n")},
		"pe":           {Data: []byte("n1 1 q UNDEFINED\nn2 1 q UNDEFINED\n")},
		"spool/config": {Data: []byte("notify_kill_type=1\nnotify=45\n"), ModTime: now.Add(-time.Minute)},
	}
	s := Sources{Stat: files.Stat, Query: func(program string, args ...string) string { return a[program+" "+strings.Join(args, " ")] }}
	s.Environ, s.Read = strings.Fields(environ), files.ReadFile
	return s
}

func TestTimeLimit(t *testing.T) {
	const pbs, lsf, sge, queue = "qstat -f 7.head", "bjobs -noheader -o time_left 7", "qstat -j 7", "qstat -F h_rt -q q@n1"
	const walltime, number = "    Resource_List.walltime = 100:00:00\n", "job_number: 7\n"
	for _, c := range []struct {
		environ string
		answers answers
		want    string
	}{
		{inPBS, answers{pbs: walltime}, "100h0m0s"},
		{inPBS, answers{pbs: walltime + "    resources_used.walltime = 00:30:01\n"}, "99h29m59s"},
		{inPBS, answers{pbs: walltime + "    Walltime.Remaining = 90\n"}, "1m30s"},
		{inPBS, answers{pbs: "    Resource_List.walltime = 99999999:00:00\n"}, "none"},
		{inPBS, nil, "unknown"},
		{inLSF, answers{lsf: "1:5 L\n"}, "1h5m0s"},
		{inLSF + "LSB_JOBINDEX=2", answers{lsf + "[2]": "0:09 L\n"}, "9m0s"},
		{inLSF, answers{lsf: "1:5 E\n"}, "none"},
		{inLSF, answers{lsf: "-\n"}, "none"},
		{inLSF, nil, "unknown"},
		{inSGE, answers{sge: number + "hard resource_list:  s_rt=100,h_rt=600\n"}, "9m0s"},
		{inSGE, answers{sge: number + "soft resource_list:  h_rt=600\n", queue: "\tqf:h_rt=1:00:00:00\n"}, "23h59m0s"},
		{inSGE, answers{sge: number, queue: "\tqf:h_rt=infinity\n"}, "none"},
		{inSGE, nil, "unknown"},
	} {
		s := c.answers.in(c.environ)
		limit, err := mustRead(t, s).TimeLimit(s, now)
		got := limit.End.Sub(now).String()
		switch {
		case err != nil:
			got = "unknown"
		case limit.End.IsZero():
			got = "none"
		}
		if got != c.want {
			t.Errorf("%s%q: %s, want %s", c.environ, c.answers, got, c.want)
		}
	}
}

func TestKillDelay(t *testing.T) {
	a := answers{"qstat -Q -f q": "Queue: q\n    kill_delay = 120\n", "bparams -a": "\tJOB_TERMINATE_INTERVAL = 10\n"}
	for environ, want := range map[string]time.Duration{"": 0, inPBS: 2 * time.Minute, inLSF: 10 * time.Second, inSGE: 45 * time.Second} {
		s := a.in(environ)
		if got := mustRead(t, s).KillDelay(s); got != want {
			t.Errorf("%q: %v, want %v", environ, got, want)
		}
	}
}
