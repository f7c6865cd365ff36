package platform

import "os"

// OwnPlaces are those of this process's platform.
func OwnPlaces() (Places, error) {
	return FindPlaces(os.Environ(), Files{Read: os.ReadFile, Exists: func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}})
}
