package machine

import (
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// translatedGPUs says why the GPUs of this host may not reach each other's memory, or nothing. NVIDIA doesn't
// support copies between GPUs over PCIe where an IOMMU translates their addresses. Root is the file system.
func translatedGPUs(root fs.FS) string {
	read := func(name ...string) string {
		text, _ := fs.ReadFile(root, path.Join(name...)) // what is missing is no GPU, or has no IOMMU
		return strings.TrimSpace(string(text))
	}
	devices, _ := fs.Glob(root, "sys/bus/pci/devices/*") // the pattern is right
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
	return fmt.Sprintf("the IOMMU translates for %d of %d GPUs, so copies between them over PCIe may go wrong; ranks try, and then add up through the host: boot with iommu=pt or iommu=off", translated, gpus)
}
