package cli

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
)

// JobOwner returns the name under which this command's jobs appear in a shared cluster. GORUN_USER overrides the
// account name, because several people may share an account, as in containers.
func JobOwner() string { return cmp.Or(os.Getenv("GORUN_USER"), account()) }

// UserAtHost identifies the caller of this command in messages.
func UserAtHost() string {
	host, _ := os.Hostname()
	return account() + "@" + host
}

func account() string {
	if u, err := user.Current(); err == nil && u.Username != "" {
		return u.Username
	}
	return fmt.Sprintf("user %d", os.Getuid())
}
