#pragma once
#include <stddef.h>
#include <stdint.h>

#include <map>
#include <mutex>
#include <string>

#include "race.h"

namespace fake {

// Memory is a device's: pointers to it are in a range that nobody may touch, and the numbers
// elsewhere, between pages that nobody may touch either.
class Memory {
  public:
	explicit Memory(size_t capacity);
	~Memory();
	uint64_t allocate(size_t bytes, bool poison = true); // 0 where there is no room
	bool release(uint64_t p);
	char *real(uint64_t p) const { return (char *)(p - range + numbers); }
	bool has(uint64_t p) const { return p >= range && p < range + reserved; }
	// fits says whether so many bytes from p on are of one allocation.
	bool fits(uint64_t p, size_t bytes);
	// lend lets another process borrow an allocation. Both have the same numbers then.
	struct Loan {
		int process, file;
		size_t from, bytes;
	};
	bool lend(uint64_t p, Loan *to);
	uint64_t borrow(const Loan &of); // 0 where it is gone
	// lenderDied reports, once, that the owner of a borrowed allocation has ended.
	bool lenderDied();
	uint64_t reserve(size_t bytes); // addresses without memory; 0 where there is no room
	size_t capacity, used = 0;
	size_t count() { return all.size(); }
	Cells cells; // of the numbers

  private:
	struct Piece {
		size_t bytes, pages;
		bool borrowed;
	};
	uint64_t place(size_t pages); // with a page on both sides, or 0
	uint64_t range, numbers;      // where both begin
	int file;                     // of the numbers
	size_t reserved;
	size_t cellBytes() const { return reserved / sizeof(float) * sizeof(Cell); }
	std::map<uint64_t, Piece> all; // by pointer
	std::map<uint64_t, std::string> lenders; // a file that exists while the owner lives, by pointer
	std::mutex mutex;
};

} // namespace fake
