package image

import (
	"debug/elf"
	"fmt"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// machines are OCI's names for those that gorun is built for.
var machines = map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_RISCV: "riscv64"}

// platformOf is what a gorun runs on. It must need nothing but Linux.
func platformOf(program string) (ocispec.Platform, error) {
	arch, err := Architecture(program, false)
	if err != nil {
		return ocispec.Platform{}, fmt.Errorf("%w: name a gorun for Linux, built with CGO_ENABLED=0, with --gorun", err)
	}
	return ocispec.Platform{OS: "linux", Architecture: arch}, nil
}

// Architecture is that of a program for Linux, as OCI and Go call it. A program that needs shared
// libraries is refused, unless the image has libraries.
func Architecture(program string, libraries bool) (string, error) {
	f, err := elf.Open(program)
	if err != nil { // not a failure of the disk, which would be worth another try
		return "", fmt.Errorf("%s is no program for Linux (%v)", program, err)
	}
	defer f.Close()
	machine, ok := machines[f.Machine]
	if !ok || f.Type != elf.ET_EXEC && f.Type != elf.ET_DYN {
		return "", fmt.Errorf("%s is an %v for %v", program, f.Type, f.Machine)
	}
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP && !libraries {
			return "", fmt.Errorf("%s needs this machine's libraries", program)
		}
	}
	return machine, nil
}
