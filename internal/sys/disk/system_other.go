//go:build !(linux || darwin || freebsd)

package disk

import "os"

func tryLock(*os.File) bool { return true }

func lockShared(*os.File) {}

func unused(*os.File) bool { return false }

func free(string) (bytes int64, known bool) { return 0, false }

func own(os.FileInfo) bool { return true }
