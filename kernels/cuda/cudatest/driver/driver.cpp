// The functions of NVIDIA's driver that package cuda calls, without a device. Their results
// are CUresult's numbers. What they are given is checked, as far as a device would mind.
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <set>
#include <string>

#include "api.h"
#include "fiber.h"
#include "memory.h"
#include "stream.h"

using namespace fake;

namespace {

enum {
	success = 0,
	invalidValue = 1,
	outOfMemory = 2,
	notInitialized = 3,
	deviceUnavailable = 46,
	invalidDevice = 101,
	invalidContext = 201,
	mapFailed = 205,
	eccUncorrectable = 214,
	peerUnsupported = 217,
	invalidPTX = 218,
	invalidHandle = 400,
	notFound = 500,
	notReady = 600,
	illegalAddress = 700,
	launchFailed = 719,
	captureUnsupported = 900,
	captureUnjoined = 904,
	capturedEvent = 907,
	unknown = 999,
};

// What the driver is told to do. A number of 0 is never.
struct Orders {
	long devices = 1;
	long memory = 1 << 30; // of each device, in bytes
	long delay = 0;        // the seed of random delays
	long launch = 0;       // this launch from now on fails
	long lose = 0;         // from this call on, the devices don't answer
	long driver = 12040;
	long strangers = 0; // whether processes can't open each other's memory
	long unmapped = 0;  // whether opening it fails to map it
	long iommu = 0;     // whether what is opened is other memory
	long mode = 0;      // the compute mode: 2 and 3 refuse this process
	long init = 0;      // the error that cuInit returns
	long faulty = 0;    // a bit for each device that can't be opened
	long busy = 0;      // a bit for each device of which another program uses half
	long dry = 0;       // whether calls are only checked and counted
} orders;

std::atomic<long> launches, calls, handles, uploaded, downloaded;

struct Device {
	int number;
	Memory memory;
	std::atomic<int> error{0}; // what has gone wrong: nothing works from then on
	Device(int number, size_t bytes) : number(number), memory(bytes) {}
};

std::vector<std::unique_ptr<Device>> devices;
__thread Device *current;
__thread int captures; // that this thread has begun

void obey(const char *text) {
	orders = Orders();
	launches = calls = 0;
	for (auto &d : devices)
		d->error = 0;
	const std::pair<const char *, long *> known[] = {{"devices", &orders.devices}, {"memory", &orders.memory}, {"delay", &orders.delay}, {"launch", &orders.launch}, {"lose", &orders.lose}, {"driver", &orders.driver}, {"strangers", &orders.strangers}, {"unmapped", &orders.unmapped}, {"iommu", &orders.iommu}, {"mode", &orders.mode}, {"init", &orders.init}, {"faulty", &orders.faulty}, {"busy", &orders.busy}, {"dry", &orders.dry}};
	std::string rest = text ? text : "";
	while (!rest.empty()) {
		size_t end = std::min(rest.find(' '), rest.size());
		std::string order = rest.substr(0, end);
		rest.erase(0, end + 1);
		size_t is = order.find('=');
		bool understood = false;
		for (auto &[name, number] : known)
			if (is != std::string::npos && order.substr(0, is) == name) {
				*number = atol(order.c_str() + is + 1);
				understood = true;
			}
		if (!understood) {
			fprintf(stderr, "fake CUDA driver: don't know how to %s\n", order.c_str());
			abort();
		}
	}
	for (auto &d : devices)
		d->memory.capacity = orders.memory;
}

int answer() {
	long call = ++calls;
	return orders.lose && call >= orders.lose ? unknown : success;
}

// ready is whether this thread has a device that works.
int ready() {
	if (int lost = answer())
		return lost;
	if (current && current->memory.lenderDied()) // CUDA leaves this undefined, so assume the worst
		current->error = illegalAddress;
	return current ? current->error.load() : invalidContext;
}

// idle is ready for what may not be done in a capture.
int idle() { return captures ? captureUnsupported : ready(); }

} // namespace

void fake::work(Stream *s, Work w) {
	if (orders.dry)
		return;
	Device *d = current;
	s->add([=] {
		if (!d->error)
			w();
	});
}

void *fake::real(const void *p) {
	for (auto &d : devices)
		if (d->memory.has((uint64_t)p))
			return d->memory.real((uint64_t)p);
	return (void *)p; // pinned memory of the host
}

#define CHECK(what) \
	if (int wrong = (what)) \
	return wrong

// fakeObey forgets earlier orders and faults, and takes new ones: "memory=1000000 lose=70".
// The environment's FAKE_CUDA has the first.
API fakeObey(const char *text) {
	obey(text);
	return success;
}

// fakeHeld is how much has been made and not been given back.
API fakeHeld() {
	long n = handles;
	for (auto &d : devices)
		n += d->memory.count();
	return n;
}

// fakeUploaded and fakeDownloaded return the bytes that were copied since their last call, up to INT_MAX.
API fakeUploaded() { return std::min<long>(uploaded.exchange(0), INT_MAX); }
API fakeDownloaded() { return std::min<long>(downloaded.exchange(0), INT_MAX); }

// fakeMegabytes returns the allocated memory of the first device.
API fakeMegabytes() { return devices[0]->memory.used / 1000000; }

API cuInit(unsigned) {
	static std::once_flag once;
	std::call_once(once, [] {
		obey(getenv("FAKE_CUDA"));
		for (int i = 0; i < orders.devices; i++)
			devices.emplace_back(new Device(i, orders.memory));
		catchFaults();
	});
	return orders.init;
}

API cuDriverGetVersion(int *version) {
	*version = orders.driver;
	return success;
}

API cuGetErrorString(int code, const char **text) {
	static const std::map<int, const char *> texts = {
		{invalidValue, "invalid argument"},
		{outOfMemory, "out of memory"},
		{deviceUnavailable, "CUDA-capable device(s) is/are busy or unavailable"},
		{mapFailed, "mapping of buffer object failed"},
		{eccUncorrectable, "uncorrectable ECC error encountered"},
		{invalidDevice, "invalid device ordinal"},
		{invalidContext, "invalid device context"},
		{peerUnsupported, "peer access is not supported between these two devices"},
		{invalidPTX, "a PTX JIT compilation failed"},
		{invalidHandle, "invalid resource handle"},
		{notFound, "named symbol not found"},
		{illegalAddress, "an illegal memory access was encountered"},
		{launchFailed, "unspecified launch failure"},
		{captureUnsupported, "operation not permitted when stream is capturing"},
		{captureUnjoined, "capturing stream has unjoined work"},
		{capturedEvent, "operation not permitted on an event last recorded in a capturing stream"},
		{unknown, "unknown error"},
	};
	auto found = texts.find(code);
	*text = found == texts.end() ? nullptr : found->second;
	return found == texts.end() ? invalidValue : success;
}

API cuDeviceGetCount(int *count) {
	CHECK(answer());
	*count = devices.size();
	return success;
}

API cuDeviceGet(int *device, int ordinal) {
	CHECK(answer());
	*device = ordinal;
	return ordinal < 0 || ordinal >= (int)devices.size() ? invalidDevice : success;
}

API cuDeviceGetName(char *name, int n, int device) {
	snprintf(name, n, "Fake %d", device);
	return success;
}

API cuDeviceGetPCIBusId(char *name, int n, int device) {
	snprintf(name, n, "0000:%02x:00.0", device);
	return success;
}

API cuDeviceGetUuid_v2(void *uuid, int device) {
	const uint64_t parts[] = {std::hash<std::string>()(getenv("TMPDIR") ?: ""), (uint64_t)device};
	memcpy(uuid, parts, sizeof parts);
	return success;
}

API cuDeviceTotalMem_v2(size_t *bytes, int device) {
	*bytes = devices[device]->memory.capacity;
	return success;
}

API cuDeviceGetAttribute(int *value, int attribute, int) {
	const int multiprocessors = orders.dry ? 108 : 2; // a dry run gets the grids of an A100
	*value = attribute == 75 ? 8 : attribute == 76 ? 0 : attribute == 16 ? multiprocessors : attribute == 20 ? orders.mode : 0;
	return success;
}

API cuDevicePrimaryCtxRetain(Device **context, int device) {
	CHECK(answer());
	if (orders.mode)
		return deviceUnavailable;
	if (orders.faulty >> device & 1)
		return eccUncorrectable;
	*context = devices[device].get();
	handles++;
	return success;
}

API cuDevicePrimaryCtxRelease_v2(int) {
	handles--;
	return answer();
}

API cuCtxSetCurrent(Device *context) {
	current = context;
	return answer();
}

struct Module {
	std::string ptx;
};

API cuModuleLoadDataEx(Module **module, const char *ptx, unsigned count, const int *options, void **values) {
	CHECK(idle());
	if (strncmp(ptx, "//", 2)) {
		for (unsigned i = 0; i < count; i++)
			if (options[i] == 5) // the log of errors
				strcpy((char *)values[i], "ptxas fatal   : Missing .version directive\nand more\n");
		return invalidPTX;
	}
	*module = new Module{ptx};
	handles++;
	return success;
}

API cuModuleLoadData(Module **module, const char *ptx) { return cuModuleLoadDataEx(module, ptx, 0, nullptr, nullptr); }

API cuModuleUnload(Module *module) {
	delete module;
	handles--;
	return ready();
}

// fakeKernel finds a kernel, also one that is in no module.
API fakeKernel(Kernel **function, const char *name) {
	for (Kernel *k = Kernel::all; k; k = k->next)
		if (!strcmp(k->name, name)) {
			*function = k;
			return success;
		}
	return notFound;
}

API cuModuleGetFunction(Kernel **function, Module *module, const char *name) {
	CHECK(ready());
	size_t entry = module->ptx.find(".entry " + std::string(name) + "(");
	if (entry == std::string::npos)
		return notFound;
	CHECK(fakeKernel(function, name));
	// Between parameters and code may be a bound. Without one, more than 256 threads may need more
	// registers than there are.
	const std::string bound = ".maxntid ";
	size_t at = module->ptx.find(bound, entry);
	(*function)->mostThreads = at < module->ptx.find("\n{", entry) ? atoi(module->ptx.c_str() + at + bound.size()) : 256;
	return success;
}

API cuMemAlloc_v2(uint64_t *p, size_t bytes) {
	CHECK(idle());
	*p = current->memory.allocate(bytes, !orders.dry);
	return *p ? success : outOfMemory;
}

API cuMemGetInfo_v2(size_t *free, size_t *total) {
	CHECK(ready());
	*total = current->memory.capacity;
	*free = *total - current->memory.used;
	if (orders.busy >> current->number & 1)
		*free /= 2;
	return success;
}

// Streams are those that there are, for who waits for all.
static std::set<Stream *> streams;
static std::mutex streamsMutex;

API cuCtxSynchronize() {
	CHECK(idle());
	std::lock_guard<std::mutex> lock(streamsMutex);
	for (Stream *s : streams)
		s->finish();
	return ready();
}

API cuMemFree_v2(uint64_t p) {
	CHECK(cuCtxSynchronize());
	return current->memory.release(p) ? success : invalidValue;
}

// Key is CUipcMemHandle, which is passed by value.
struct Key {
	union {
		Memory::Loan loan;
		char bytes[64];
	};
};

API cuIpcGetMemHandle(Key *key, uint64_t p) {
	CHECK(idle());
	return current->memory.lend(p, &key->loan) ? success : invalidValue;
}

API cuIpcOpenMemHandle_v2(uint64_t *p, Key key, unsigned flags) {
	CHECK(idle());
	if (flags != 1)
		return invalidValue;
	if (key.loan.process == getpid())
		return invalidContext;
	if (orders.strangers)
		return peerUnsupported;
	if (orders.unmapped)
		return mapFailed;
	*p = orders.iommu ? current->memory.allocate(key.loan.bytes) : current->memory.borrow(key.loan);
	return *p ? success : invalidHandle;
}

API cuIpcCloseMemHandle(uint64_t p) {
	CHECK(idle());
	return current->memory.release(p) ? success : invalidValue;
}

// An Allocation of the virtual memory management API is a memory file. Like the real one, it lasts as long as any
// process has a handle, a descriptor or a mapping of it.
struct Allocation {
	int file;
	bool imported;
};

static const size_t granularity = 2 << 20;

// shareable reports whether a CUmemAllocationProp asks for memory on this device that can have a file descriptor.
static bool shareable(const int *prop) { return prop[0] == 1 && prop[1] == 1 && prop[2] == 1 && prop[3] == current->number; }

static int fileOfNaN(size_t bytes) {
	int file = memfd_create("allocation", MFD_CLOEXEC);
	const std::string unit(granularity, '\xFF');
	for (size_t at = 0; at < bytes; at += granularity)
		if (write(file, unit.data(), granularity) != (ssize_t)granularity)
			abort();
	return file;
}

API cuMemGetAllocationGranularity(size_t *bytes, const int *prop, int) {
	CHECK(idle());
	*bytes = granularity;
	return shareable(prop) ? success : invalidValue;
}

API cuMemCreate(Allocation **a, size_t bytes, const int *prop, unsigned long long flags) {
	CHECK(idle());
	if (!bytes || bytes % granularity || flags || !shareable(prop))
		return invalidValue;
	if (current->memory.used + bytes > current->memory.capacity)
		return outOfMemory;
	*a = new Allocation{fileOfNaN(bytes), false};
	handles++;
	return success;
}

API cuMemRelease(Allocation *a) {
	close(a->file);
	delete a;
	handles--;
	return ready();
}

API cuMemExportToShareableHandle(int *file, Allocation *a, int type, unsigned long long flags) {
	CHECK(idle());
	if (type != 1 || flags)
		return invalidValue;
	*file = fcntl(a->file, F_DUPFD_CLOEXEC, 0);
	return success;
}

API cuMemImportFromShareableHandle(Allocation **a, intptr_t file, int type) {
	CHECK(idle());
	if (type != 1)
		return invalidValue;
	if (orders.strangers)
		return peerUnsupported;
	*a = new Allocation{orders.iommu ? fileOfNaN(lseek(file, 0, SEEK_END)) : fcntl(file, F_DUPFD_CLOEXEC, 0), true};
	handles++;
	return success;
}

API cuMemAddressReserve(uint64_t *p, size_t bytes, size_t, uint64_t, unsigned long long flags) {
	CHECK(idle());
	if (!bytes || bytes % granularity || flags)
		return invalidValue;
	*p = current->memory.reserve(bytes);
	return *p ? success : outOfMemory;
}

API cuMemAddressFree(uint64_t p, size_t bytes) {
	CHECK(idle());
	return current->memory.fits(p, bytes) && current->memory.release(p) ? success : invalidValue;
}

API cuMemMap(uint64_t p, size_t bytes, size_t offset, Allocation *a, unsigned long long flags) {
	CHECK(idle());
	if (offset || flags || !current->memory.fits(p, bytes) || (off_t)bytes != lseek(a->file, 0, SEEK_END))
		return invalidValue;
	if (orders.unmapped && a->imported)
		return mapFailed;
	mmap(current->memory.real(p), bytes, PROT_NONE, MAP_SHARED | MAP_FIXED, a->file, 0);
	handles++;
	return success;
}

API cuMemSetAccess(uint64_t p, size_t bytes, const int *access, size_t count) {
	CHECK(idle());
	if (count != 1 || access[0] != 1 || access[1] != current->number || access[2] != 3 || !current->memory.fits(p, bytes))
		return invalidValue;
	mprotect(current->memory.real(p), bytes, PROT_READ | PROT_WRITE);
	return success;
}

API cuMemUnmap(uint64_t p, size_t bytes) {
	CHECK(idle());
	if (!current->memory.fits(p, bytes))
		return invalidValue;
	mprotect(current->memory.real(p), bytes, PROT_NONE);
	handles--;
	return success;
}

API cuMemHostAlloc(void **p, size_t bytes, unsigned) {
	CHECK(idle());
	*p = aligned_alloc(4096, (bytes + 4095) & -4096);
	if (orders.dry) // so that the loss, which is never copied here, is finite
		memset(*p, 0, bytes);
	handles++;
	return success;
}

API cuMemFreeHost(void *p) {
	CHECK(cuCtxSynchronize());
	free(p);
	handles--;
	return success;
}

static std::set<void *> pinned;

API cuMemHostRegister_v2(void *p, size_t, unsigned) {
	CHECK(idle());
	std::lock_guard<std::mutex> lock(streamsMutex);
	return pinned.insert(p).second ? success : 712;
}

API cuMemHostUnregister(void *p) {
	CHECK(cuCtxSynchronize());
	std::lock_guard<std::mutex> lock(streamsMutex);
	return pinned.erase(p) ? success : 713;
}

API cuStreamCreate(Stream **s, unsigned) {
	CHECK(ready());
	*s = new Stream(orders.delay ? orders.delay + handles : 0);
	handles++;
	std::lock_guard<std::mutex> lock(streamsMutex);
	streams.insert(*s);
	return success;
}

API cuStreamDestroy_v2(Stream *s) {
	{
		std::lock_guard<std::mutex> lock(streamsMutex);
		streams.erase(s);
	}
	delete s;
	handles--;
	return ready();
}

API cuStreamSynchronize(Stream *s) {
	if (s->graph)
		return captureUnsupported;
	CHECK(ready());
	s->finish();
	return ready();
}

API cuEventCreate(Event **e, unsigned) {
	CHECK(ready());
	*e = new Event;
	handles++;
	return success;
}

API cuEventDestroy_v2(Event *e) {
	delete e;
	handles--;
	return ready();
}

API cuEventRecord(Event *e, Stream *s) {
	CHECK(ready());
	s->record(*e);
	return success;
}

API cuEventSynchronize(Event *e) {
	CHECK(ready());
	if (e->graph)
		return capturedEvent;
	if (e->mark)
		e->mark->wait();
	return ready();
}

API cuEventElapsedTime(float *ms, Event *from, Event *to) {
	CHECK(ready());
	if (!from->mark || !to->mark)
		return invalidHandle;
	if (!from->mark->reached() || !to->mark->reached())
		return notReady;
	*ms = std::chrono::duration<float, std::milli>(to->mark->when - from->mark->when).count();
	return success;
}

API cuStreamWaitEvent(Stream *s, Event *e, unsigned) {
	CHECK(ready());
	if (e->graph && e->graph->closed)
		return capturedEvent;
	s->wait(*e);
	return success;
}

API cuStreamBeginCapture_v2(Stream *s, int) {
	CHECK(idle());
	s->graph = std::make_shared<Graph>();
	s->last.clear();
	captures++;
	return success;
}

// What other streams have done in the capture, s must have waited for.
API cuStreamEndCapture(Stream *s, std::shared_ptr<Graph> **graph) {
	auto g = s->graph;
	captures--;
	std::set<int> known;
	std::vector<int> open = s->last;
	while (!open.empty()) {
		int i = open.back();
		open.pop_back();
		if (known.insert(i).second)
			open.insert(open.end(), g->nodes[i].after.begin(), g->nodes[i].after.end());
	}
	g->closed = true;
	std::lock_guard<std::mutex> lock(streamsMutex);
	for (Stream *other : streams)
		if (other->graph == g)
			other->graph = nullptr;
	*graph = nullptr;
	CHECK(ready());
	if (known.size() != g->nodes.size())
		return captureUnjoined;
	*graph = new std::shared_ptr<Graph>(g);
	handles++;
	return success;
}

API cuGraphInstantiateWithFlags(std::shared_ptr<Graph> **instance, std::shared_ptr<Graph> *graph, unsigned long long) {
	CHECK(ready());
	*instance = new std::shared_ptr<Graph>(*graph);
	handles++;
	return success;
}

API cuGraphDestroy(std::shared_ptr<Graph> *graph) {
	delete graph;
	handles--;
	return ready();
}

API cuGraphExecDestroy(std::shared_ptr<Graph> *instance) { return cuGraphDestroy(instance); }

API cuGraphLaunch(std::shared_ptr<Graph> *instance, Stream *s) {
	CHECK(ready());
	auto g = *instance;
	work(s, [=] { g->run(s->random); });
	return success;
}

API cuMemcpyHtoDAsync_v2(uint64_t to, const void *from, size_t bytes, Stream *s) {
	CHECK(ready());
	if (!current->memory.fits(to, bytes))
		return invalidValue;
	uploaded += bytes;
	work(s, [=] { memcpy(real((void *)to), from, bytes); });
	return success;
}

API cuMemcpyDtoHAsync_v2(void *to, uint64_t from, size_t bytes, Stream *s) {
	CHECK(ready());
	if (!current->memory.fits(from, bytes))
		return invalidValue;
	downloaded += bytes;
	work(s, [=] { memcpy(to, real((void *)from), bytes); });
	return success;
}

API cuMemcpyDtoDAsync_v2(uint64_t to, uint64_t from, size_t bytes, Stream *s) {
	CHECK(ready());
	if (!current->memory.fits(from, bytes) || !current->memory.fits(to, bytes))
		return invalidValue;
	work(s, [=] { memcpy(real((void *)to), real((void *)from), bytes); });
	return success;
}

API cuMemsetD32Async(uint64_t to, unsigned value, size_t n, Stream *s) {
	CHECK(ready());
	if (!current->memory.fits(to, 4 * n))
		return invalidValue;
	work(s, [=] { std::fill_n((unsigned *)real((void *)to), n, value); });
	return success;
}

API cuLaunchKernel(Kernel *f, unsigned x, unsigned y, unsigned z, unsigned threads, unsigned threadsY, unsigned threadsZ, unsigned shared, Stream *s, void **arguments, void **) {
	CHECK(ready());
	if (!x || !y || !z || x > 0x7fffffff || y > 65535 || z > 65535 || !threads || threads > f->mostThreads || threadsY != 1 || threadsZ != 1 || shared)
		return invalidValue;
	bool fails = ++launches == orders.launch;
	Device *d = current;
	auto kernel = f->bind(arguments);
	work(s, [=] {
		if (fails) {
			d->error = launchFailed;
			return;
		}
		Order order = {s->random() % 2 == 0, s->random() % 2 == 0};
		if (const char *failure = run({x, y, z}, {threads, 1, 1}, order, kernel, d->memory.cells)) {
			fprintf(stderr, "fake CUDA driver: kernel %s: %s\n", f->name, failure);
			d->error = illegalAddress;
		}
	});
	static const char *blocking = getenv("CUDA_LAUNCH_BLOCKING");
	if (!blocking || s->graph)
		return success;
	s->finish();
	return ready();
}
