package control

import "sync"

// inherited is the job's secret, which a process can read once.
var inherited struct {
	sync.Once
	secret [SecretBytes]byte
	err    error
}

// InheritedSecret is ReadSecret for a process in which several parts need the secret. Only the first
// call reads, because the descriptor may stand for another file afterwards.
func InheritedSecret(fd int) ([SecretBytes]byte, error) {
	inherited.Do(func() { inherited.secret, inherited.err = ReadSecret(fd) })
	return inherited.secret, inherited.err
}
