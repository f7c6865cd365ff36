package machine

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestTranslatedGPUs(t *testing.T) {
	// Each device is written as its PCI class and its IOMMU mode.
	for devices, want := range map[string]string{
		"0x030200:DMA-FQ 0x030000:DMA":           "for 2 of 2 GPUs",
		"0x030200:identity 0x030200:DMA":         "for 1 of 2 GPUs",
		"0x030200:identity 0x030200:identity":    "",
		"0x030200: 0x030200:":                    "",
		"0x030000:DMA 0x040300:DMA 0x0c0330:DMA": "", // one GPU with its audio and USB functions
	} {
		root := fstest.MapFS{}
		for i, device := range strings.Fields(devices) {
			class, kind, _ := strings.Cut(device, ":")
			for name, text := range map[string]string{"vendor": "0x10de", "class": class, "iommu_group/type": kind} {
				root[fmt.Sprintf("sys/bus/pci/devices/0000:0%d:00.0/%s", i, name)] = &fstest.MapFile{Data: []byte(text + "\n")}
			}
		}
		if got := translatedGPUs(root); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", devices, got, want)
		}
	}
}
