#include "memory.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <string>

namespace fake {

static const size_t page = 4096;

// Pages are reserved for more than there is, as every allocation has a border.
Memory::Memory(size_t capacity) : capacity(capacity), reserved(4 * capacity + (1 << 30)) {
	const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
	range = (uint64_t)mmap(nullptr, reserved, PROT_NONE, flags, -1, 0);
	file = memfd_create("numbers", MFD_CLOEXEC);
	if (ftruncate(file, reserved))
		abort();
	numbers = (uint64_t)mmap(nullptr, reserved, PROT_NONE, MAP_SHARED | MAP_NORESERVE, file, 0);
	cells = {(char *)numbers, reserved, (Cell *)mmap(nullptr, cellBytes(), PROT_READ | PROT_WRITE, flags, -1, 0)};
}

Memory::~Memory() {
	munmap((void *)range, reserved);
	munmap((void *)numbers, reserved);
	close(file);
	munmap(cells.first, cellBytes());
}

uint64_t Memory::place(size_t pages) {
	uint64_t at = range + page; // the first that is large enough
	for (auto &[p, piece] : all) {
		uint64_t begin = p & -page;
		if (begin >= at + pages + page)
			break;
		at = begin + piece.pages + page;
	}
	return at + pages + page > range + reserved ? 0 : at;
}

uint64_t Memory::allocate(size_t bytes, bool poison) {
	std::lock_guard<std::mutex> lock(mutex);
	size_t pages = (bytes + page - 1) / page * page;
	uint64_t at = used + pages > capacity ? 0 : place(pages);
	if (!at)
		return 0;
	mprotect(real(at), pages, PROT_READ | PROT_WRITE);
	if (poison)
		memset(real(at), 0xFF, pages); // NaN, until somebody writes
	used += pages;
	// The end is where the border is, as near as vectors of 16 bytes allow.
	uint64_t p = at + ((pages - bytes) & -16);
	all[p] = {bytes, pages, false};
	return p;
}

bool Memory::lend(uint64_t p, Loan *to) {
	std::lock_guard<std::mutex> lock(mutex);
	auto found = all.find(p);
	if (found == all.end() || found->second.borrowed)
		return false;
	*to = {getpid(), file, p - range, found->second.bytes};
	return true;
}

uint64_t Memory::borrow(const Loan &of) {
	std::lock_guard<std::mutex> lock(mutex);
	size_t first = of.from & -page, pages = (of.from + of.bytes - first + page - 1) & -page;
	uint64_t at = place(pages);
	std::string name = "/proc/" + std::to_string(of.process) + "/fd/" + std::to_string(of.file);
	int lent = open(name.c_str(), O_RDWR | O_CLOEXEC);
	if (!at || lent < 0)
		return 0;
	mmap(real(at), pages, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, lent, first);
	close(lent);
	all[at + of.from - first] = {of.bytes, pages, true};
	lenders[at + of.from - first] = name;
	return at + of.from - first;
}

bool Memory::lenderDied() {
	std::lock_guard<std::mutex> lock(mutex);
	for (auto &[p, name] : lenders)
		if (access(name.c_str(), F_OK)) {
			lenders.clear();
			return true;
		}
	return false;
}

uint64_t Memory::reserve(size_t bytes) {
	std::lock_guard<std::mutex> lock(mutex);
	uint64_t at = place(bytes);
	if (at)
		all[at] = {bytes, bytes, true};
	return at;
}

bool Memory::release(uint64_t p) {
	std::lock_guard<std::mutex> lock(mutex);
	auto found = all.find(p);
	if (found == all.end())
		return false;
	size_t pages = found->second.pages;
	char *begin = real(p & -page);
	if (found->second.borrowed) {
		mmap(begin, pages, PROT_NONE, MAP_SHARED | MAP_FIXED | MAP_NORESERVE, file, (uint64_t)begin - numbers);
	} else {
		madvise(begin, pages, MADV_REMOVE);
		mprotect(begin, pages, PROT_NONE);
		used -= pages;
	}
	all.erase(found);
	lenders.erase(p);
	return true;
}

bool Memory::fits(uint64_t p, size_t bytes) {
	std::lock_guard<std::mutex> lock(mutex);
	auto after = all.upper_bound(p);
	if (after == all.begin())
		return false;
	auto &[at, piece] = *std::prev(after);
	return p + bytes <= at + piece.bytes;
}

} // namespace fake
