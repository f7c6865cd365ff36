package access

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// The kernel stores a POSIX access control list in an extended attribute: a version, then entries sorted by
// tag and ID, all little-endian.
const (
	attribute = "system.posix_acl_access"
	version   = 2
	noID      = 1<<32 - 1

	tagOwner      = 0x01
	tagUser       = 0x02
	tagGroup      = 0x04
	tagNamedGroup = 0x08
	tagMask       = 0x10 // limits tagUser, tagGroup and tagNamedGroup
	tagOther      = 0x20
)

type entry struct {
	Tag, Perm uint16
	ID        uint32
}

// Allow adds an access control list entry that lets the user uid read and write a file or directory owned by this
// process's user. The error matches errors.ErrUnsupported if the file system does not support ACLs.
func Allow(path string, uid int) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	list, err := read(path, info.Mode())
	if err == nil {
		perm := uint16(0o6)
		if info.IsDir() {
			perm = 0o7
		}
		// Append cannot fail, because entries have a fixed size.
		data, _ := binary.Append(binary.LittleEndian.AppendUint32(nil, version), binary.LittleEndian, withUser(list, uint32(uid), perm))
		err = syscall.Setxattr(path, attribute, data, 0)
	}
	if err != nil {
		return &fs.PathError{Op: "setfacl", Path: path, Err: err}
	}
	return nil
}

// read returns a file's ACL or, if it has none, the ACL that is equivalent to its mode.
func read(path string, mode fs.FileMode) ([]entry, error) {
	data := make([]byte, 64<<10) // the largest extended attribute
	n, err := syscall.Getxattr(path, attribute, data)
	if errors.Is(err, syscall.ENODATA) || err == nil && n < 4 {
		return []entry{{tagOwner, uint16(mode>>6) & 7, noID}, {tagGroup, uint16(mode>>3) & 7, noID}, {tagOther, uint16(mode) & 7, noID}}, nil
	}
	if err != nil {
		return nil, err
	}
	list := make([]entry, (n-4)/8)
	_, err = binary.Decode(data[4:n], binary.LittleEndian, list)
	return list, err
}

// withUser returns an access control list that also grants perm to the user uid. The ACL's mask, which caps the
// permissions of users and groups, must be widened to include perm. So that no one else gains access, their entries
// are first restricted to the old mask.
func withUser(list []entry, uid uint32, perm uint16) []entry {
	was := uint16(7)
	if i := slices.IndexFunc(list, func(e entry) bool { return e.Tag == tagMask }); i >= 0 {
		was = list[i].Perm
	}
	next, mask := []entry{{tagUser, perm, uid}}, perm
	for _, e := range list {
		switch {
		case e.Tag == tagMask, e.Tag == tagUser && e.ID == uid:
			continue
		case e.Tag == tagUser, e.Tag == tagGroup, e.Tag == tagNamedGroup:
			e.Perm &= was
			mask |= e.Perm
		}
		next = append(next, e)
	}
	next = append(next, entry{tagMask, mask, noID})
	slices.SortFunc(next, func(a, b entry) int { return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID)) })
	return next
}
