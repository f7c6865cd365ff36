//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package checkpoint

// lockShared does nothing on this platform. Without locks, sweep never removes anything.
func lockShared(string) (unlock func()) { return func() {} }

func isLocked(string) bool { return false }

func tryLockExclusive(string) (unlock func(), ok bool) { return nil, false }
