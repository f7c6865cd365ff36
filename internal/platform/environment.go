package platform

import "os"

// OwnPlaces returns the Places of the platform that this process runs on.
func OwnPlaces() (Places, error) {
	return FindPlaces(os.Environ(), Files{Read: os.ReadFile, Exists: func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}})
}
