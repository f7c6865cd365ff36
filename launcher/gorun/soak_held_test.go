package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// held is the resource usage that must not grow: the launcher's, and the maximum over the ranks.
type held struct {
	gorun, rank holding
	children    int // child processes of the launcher, including zombies
	names       int // gorun's files in /dev/shm
}

// holding is the resource usage of one process.
type holding struct {
	descriptors int
	kB          int
	maps        int // shared memory mappings
	goroutines  int // only for ranks
}

func (h held) String() string {
	return fmt.Sprintf("gorun: %d descriptors, %d kB, %d children; a rank: %d descriptors, %d kB, %d maps, %d goroutines; %d files",
		h.gorun.descriptors, h.gorun.kB, h.children, h.rank.descriptors, h.rank.kB, h.rank.maps, h.rank.goroutines, h.names)
}

// grew reports whether h exceeds before by more than normal fluctuation.
func (h held) grew(before held) bool {
	more := func(now, then holding) bool {
		return now.descriptors > then.descriptors+16 || now.kB > 2*then.kB+64<<10 || now.maps > then.maps+8 || now.goroutines > then.goroutines+16
	}
	return more(h.gorun, before.gorun) || more(h.rank, before.rank) || h.children > before.children+4 || h.names > before.names
}

func (s *soaked) holds() held {
	h := held{gorun: s.holding(s.job.Process.Pid)}
	for _, r := range s.ranks {
		p := s.holding(r.PID)
		s.until("a rank's goroutine count", func() bool {
			text, err := os.ReadFile(filepath.Join(s.dir, "goroutines-"+strconv.Itoa(r.PID)))
			n, bad := strconv.Atoi(string(text)) // the file may be half written
			p.goroutines = n
			return err == nil && bad == nil
		})
		h.rank.descriptors = max(h.rank.descriptors, p.descriptors)
		h.rank.kB = max(h.rank.kB, p.kB)
		h.rank.maps = max(h.rank.maps, p.maps)
		h.rank.goroutines = max(h.rank.goroutines, p.goroutines)
	}
	lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", s.job.Process.Pid))
	if err != nil {
		s.Fatal(err)
	}
	for _, list := range lists {
		text, _ := os.ReadFile(list) // fails if the thread has just exited
		h.children += len(strings.Fields(string(text)))
	}
	names, err := filepath.Glob("/dev/shm/*gorun*")
	if err != nil {
		s.Fatal(err)
	}
	h.names = len(names)
	return h
}

// holding returns the resource usage of a process. Values are zero if it has exited.
func (s *soaked) holding(pid int) (h holding) {
	proc := fmt.Sprintf("/proc/%d/", pid)
	all, _ := os.ReadDir(proc + "fd")
	h.descriptors = len(all)
	status, _ := os.ReadFile(proc + "status")
	_, rss, _ := strings.Cut(string(status), "VmRSS:")
	_, _ = fmt.Sscan(rss, &h.kB)
	maps, _ := os.ReadFile(proc + "maps")
	h.maps = strings.Count(string(maps), "/memfd:gorun")
	return h
}
