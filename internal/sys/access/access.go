// Package access grants one other user access to a file or directory, without changing anyone else's access.
package access

import (
	"os"
	"os/user"
	"strconv"
)

// Give lets the user uid read and write a file or directory that this process has just created. If the process is
// root, Give makes that user the owner. Otherwise it adds an access control list entry, as Allow does.
func Give(path string, uid int) error {
	if os.Geteuid() == 0 {
		return os.Lchown(path, uid, -1)
	}
	return Allow(path, uid)
}

// Name returns the name of the user uid, or the number if the user has no name on this host.
func Name(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil && u.Username != "" {
		return u.Username
	}
	return strconv.Itoa(uid)
}
