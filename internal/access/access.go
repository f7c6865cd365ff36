// Package access gives one other user access to a file or folder, and changes nothing for anybody else.
package access

import (
	"os"
	"os/user"
	"strconv"
)

// Give lets the user uid read and write a file or folder that this process has just created. Root makes that
// user its owner. Other users add an entry to its access control list, as Allow does.
func Give(path string, uid int) error {
	if os.Geteuid() == 0 {
		return os.Lchown(path, uid, -1)
	}
	return Allow(path, uid)
}

// Name returns the name of the user uid, or the number if this host knows no name.
func Name(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil && u.Username != "" {
		return u.Username
	}
	return strconv.Itoa(uid)
}
