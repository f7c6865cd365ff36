package collectivetest

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
)

// rankTB is the testing.TB of one rank. It prefixes messages with the rank, and its fatal methods exit only that
// rank's goroutine.
type rankTB struct {
	testing.TB
	rank, size int
	failed     atomic.Bool
}

func (m *rankTB) prefix(text string) string {
	return fmt.Sprintf("rank %d of %d: %s", m.rank, m.size, text)
}

func (m *rankTB) Error(args ...any) {
	m.TB.Helper()
	m.failed.Store(true)
	m.TB.Error(m.prefix(fmt.Sprint(args...)))
}

func (m *rankTB) Errorf(format string, args ...any) {
	m.TB.Helper()
	m.failed.Store(true)
	m.TB.Error(m.prefix(fmt.Sprintf(format, args...)))
}

func (m *rankTB) Fail() {
	m.failed.Store(true)
	m.TB.Fail()
}

func (m *rankTB) FailNow() {
	m.Fail()
	runtime.Goexit()
}

func (m *rankTB) Fatal(args ...any) {
	m.TB.Helper()
	m.Error(args...)
	runtime.Goexit()
}

func (m *rankTB) Fatalf(format string, args ...any) {
	m.TB.Helper()
	m.Errorf(format, args...)
	runtime.Goexit()
}

func (m *rankTB) Failed() bool { return m.failed.Load() }

func (m *rankTB) Log(args ...any) {
	m.TB.Helper()
	m.TB.Log(m.prefix(fmt.Sprint(args...)))
}

func (m *rankTB) Logf(format string, args ...any) {
	m.TB.Helper()
	m.TB.Log(m.prefix(fmt.Sprintf(format, args...)))
}
