package machine

import (
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// translatedGPUs returns a warning if an IOMMU may prevent this host's GPUs from accessing each other's memory, and
// "" otherwise. NVIDIA doesn't support peer-to-peer copies over PCIe when an IOMMU translates the GPUs' addresses.
// root is the root file system.
func translatedGPUs(root fs.FS) string {
	read := func(name ...string) string {
		text, _ := fs.ReadFile(root, path.Join(name...)) // a missing file means no GPU or no IOMMU
		return strings.TrimSpace(string(text))
	}
	devices, _ := fs.Glob(root, "sys/bus/pci/devices/*") // the pattern is valid
	const nvidia, display = "0x10de", "0x03"
	gpus, translated := 0, 0
	for _, d := range devices {
		if read(d, "vendor") != nvidia || !strings.HasPrefix(read(d, "class"), display) {
			continue
		}
		gpus++
		if strings.HasPrefix(read(d, "iommu_group", "type"), "DMA") {
			translated++
		}
	}
	if gpus < 2 || translated == 0 {
		return ""
	}
	return fmt.Sprintf("the IOMMU translates addresses for %d of %d GPUs, so peer-to-peer copies over PCIe may fail; "+
		"ranks test them and fall back to reducing through host memory: boot with iommu=pt or iommu=off", translated, gpus)
}
