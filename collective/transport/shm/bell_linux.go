package shm

import (
	"fmt"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// A bell is a doorbell for a goroutine that polls shared memory and sockets together. It is a pipe, and the
// sleeping process holds both ends. To wake the sleeper, a local peer opens the pipe through /proc, as it did the
// shared memory, and writes a byte.
type bell struct{ readFD, writeFD int }

// bells holds a process's wakeup pipes (see bell), one for each lane that has needed one.
type bells struct {
	mu sync.Mutex
	of map[int]bell
}

// get returns the wakeup pipe for a lane, creating it if necessary.
func (b *bells) get(lane int) (bell, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if have, ok := b.of[lane]; ok {
		return have, nil
	}
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return bell{}, fmt.Errorf("creating a wakeup pipe: %w", err)
	}
	made := bell{readFD: ends[0], writeFD: ends[1]}
	if b.of == nil {
		b.of = map[int]bell{}
	}
	b.of[lane] = made
	return made, nil
}

// ring writes to every wakeup pipe of this process, which wakes all goroutines that sleep on one.
func (b *bells) ring() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, one := range b.of {
		ringBell(one.writeFD)
	}
}

func (b *bells) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, one := range b.of {
		unix.Close(one.readFD)
		unix.Close(one.writeFD)
	}
	b.of = nil
}

var stroke = [1]byte{1}

// ringBell wakes a sleeper by writing a byte to its wakeup pipe, fd. If the pipe is full, a wakeup is already
// pending and the write is dropped.
func ringBell(fd int) { unix.Write(fd, stroke[:]) }

// drain empties the pipe so that the bell can be polled again.
func (b bell) drain() {
	var strokes [64]byte
	for {
		if n, _ := unix.Read(b.readFD, strokes[:]); n < len(strokes) {
			return
		}
	}
}

// A ringer wakes the sleeping goroutines of one peer process by writing to that process's wakeup pipes (see bell).
type ringer struct {
	process process

	mu    sync.Mutex
	bells map[uint64]int // maps the peer's descriptor to the local one, or to −1 if it cannot be opened
}

// wakeAt wakes the peer by writing to its wakeup pipe. e is the peer's side of a connection in shared memory, where
// the peer has published the pipe's descriptor number. If the pipe cannot be opened, the peer wakes up later by
// timeout.
func (r *ringer) wakeAt(e *end) {
	number := e.bell.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	fd, ok := r.bells[number]
	if !ok {
		fd = r.process.openBell(number)
		if r.bells == nil {
			r.bells = map[uint64]int{}
		}
		r.bells[number] = fd
	}
	if fd >= 0 {
		ringBell(fd)
	}
}

func (r *ringer) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, fd := range r.bells {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
	r.bells = nil
}

// openBell opens, for writing, the wakeup pipe that process p holds under the given descriptor number. It returns
// the local descriptor, or −1 on failure.
func (p process) openBell(number uint64) int {
	path := fmt.Sprintf("/proc/%d/fd/%d", p.pid, number)
	var name [64]byte
	n, err := unix.Readlink(path, name[:])
	if err != nil || !p.alive() || !strings.HasPrefix(string(name[:n]), "pipe:") {
		return -1
	}
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1
	}
	return fd
}
