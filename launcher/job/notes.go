package job

import "fmt"

// note logs a message about the job as a whole.
func (j *Job) note(format string, args ...any) { j.at("").note(format, args...) }

// A subject is the rank or host that a log message is about.
type subject struct {
	job     *Job
	rank    int
	host    string
	trouble bool
}

func (j *Job) about(c *candidate) subject { return subject{job: j, rank: c.rank, host: c.host} }

func (j *Job) at(host string) subject { return subject{job: j, rank: -1, host: host} }

func (s subject) note(format string, args ...any) {
	s.job.do(Note{Line: fmt.Sprintf(format, args...), Trouble: s.trouble, Rank: s.rank, Host: s.host, Generation: s.job.gen.ID})
}

// warn logs a failure that the job survives.
func (s subject) warn(format string, args ...any) {
	s.trouble = true
	s.note(format, args...)
}
