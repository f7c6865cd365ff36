package process

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
)

const (
	LongestString = 128 << 10 // Linux's limit on one argument or variable, including the final NUL
	leastStrings  = 128 << 10 // the limit on their total is at least this, however small the stack
	mostStrings   = 6 << 20   // and at most this, however large
)

// stackLimit returns ulimit -s in bytes. Linux allows a quarter of it for arguments and environment.
func stackLimit() uint64 {
	var r syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_STACK, &r) != nil {
		return 0
	}
	return uint64(r.Cur)
}

// TooLong explains an E2BIG error from starting a program, by naming the limit that the arguments or environment
// exceed. stack is the stack limit in bytes. Other errors are returned unchanged.
func TooLong(err error, args, env []string, stack uint64) error {
	if !errors.Is(err, syscall.E2BIG) {
		return err
	}
	sum := func(all []string, name func(i int, s string) string) (bytes int, longest string) {
		for i, s := range all {
			bytes += len(s) + 1 + 8 // and a pointer
			if len(s) >= LongestString && longest == "" {
				longest = fmt.Sprintf("%s has %d bytes", name(i, s), len(s))
			}
		}
		return bytes, longest
	}
	ofArgs, arg := sum(args, func(i int, _ string) string { return fmt.Sprintf("argument %d", i) })
	ofEnv, variable := sum(env, func(_ int, s string) string {
		name, _, _ := strings.Cut(s, "=")
		return "variable " + name
	})
	if arg == "" {
		arg = variable
	}
	if arg != "" {
		return fmt.Errorf("%w: %s, and the kernel's limit is %d: pass it in a file", syscall.E2BIG, arg, LongestString-1)
	}
	most := min(max(stack/4, leastStrings), mostStrings)
	return fmt.Errorf("%w: the arguments have %s and the environment has %s, and the kernel's limit for both is %s: "+
		"pass them in a file, or raise ulimit -s",
		syscall.E2BIG, kib(ofArgs), kib(ofEnv), kib(int(most)))
}

func kib(bytes int) string { return fmt.Sprintf("%d KiB", (bytes+1023)>>10) }
