package process

import (
	"bytes"
	"time"
)

const (
	sketchFirst = 100 * time.Millisecond // delay before a redrawn line is first shown, so that it is fully drawn
	sketchEvery = 800 * time.Millisecond // interval between updates of a redrawn line that keeps changing
)

// A sketch is the display state of a line that a rank keeps redrawing, such as a progress bar. It is guarded by the
// mutex of the Stream that contains it.
type sketch struct {
	before []byte    // the line as it was before the last carriage return
	drawn  bool      // the line has had a carriage return
	shown  []byte    // the last emitted state; nil if none
	rank   int       // the rank that it was emitted for
	at     time.Time // when it was emitted
	next   *time.Timer
	ended  bool // no more sketches are emitted
}

// over clears the state of a redrawn line, such as a progress bar, once that line has ended.
func (k *sketch) over() { k.before, k.drawn, k.shown = nil, false, nil }

func (k *sketch) end() {
	k.ended = true
	if k.next != nil {
		k.next.Stop()
	}
}

// returned reports whether a line ends in a carriage return.
func returned(line []byte) bool { return len(line) > 0 && line[len(line)-1] == '\r' }

// redraw restarts the current line after a carriage return.
func (s *Stream) redraw() {
	s.raw = append(s.raw, s.partial...)
	if text := s.partial[:len(s.partial)-1]; len(text) > 0 {
		s.sketch.before = append(s.sketch.before[:0], text...)
	}
	s.sketch.drawn = true
	s.partial = s.partial[:0]
}

// looks returns the visible text of the line that the rank is redrawing, such as a progress bar. The result is
// empty if the rank erased the line or is not redrawing it.
func (s *Stream) looks() []byte {
	if !s.sketch.drawn && !returned(s.partial) {
		return nil
	}
	line := bytes.TrimSuffix(s.partial, []byte("\r"))
	if len(line) == 0 {
		line = s.sketch.before
	}
	if len(bytes.TrimSpace(line)) == 0 {
		return nil
	}
	return line
}

// plan schedules a call of show if the line that the rank is redrawing, such as a progress bar, has changed since
// it was last emitted.
func (s *Stream) plan() {
	k := &s.sketch
	if k.next != nil || k.ended || bytes.Equal(s.looks(), k.shown) {
		return
	}
	k.next = time.AfterFunc(max(sketchFirst, sketchEvery-time.Since(k.at)), s.show)
}

// show emits the current state of the line that the rank is redrawing, with nil as the raw output. It emits an
// empty line if the rank erased it.
func (s *Stream) show() {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := &s.sketch
	k.next = nil
	line := s.looks()
	if k.ended || bytes.Equal(line, k.shown) {
		return
	}
	s.move()
	k.shown, k.rank, k.at = append([]byte(nil), line...), int(s.Label.Load()), time.Now()
	var out []byte
	if len(line) > 0 {
		out = append(append([]byte(s.prefix()), line...), '\n')
	}
	s.Emit(k.rank, nil, out)
}

// move erases a redrawn line, such as a progress bar, that was emitted under the process's previous rank number.
func (s *Stream) move() {
	if k := &s.sketch; k.shown != nil && k.rank != int(s.Label.Load()) {
		s.Emit(k.rank, nil, nil)
		k.shown = nil
	}
}
