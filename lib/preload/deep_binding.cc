#include "preload/deep_binding.h"

#include <dlfcn.h>
#include <link.h>
#include <sys/auxv.h>
#include <sys/mman.h>

#include <iterator>

#include "preload/system.h"

// Before glibc 2.34 a program has them only if it links libdl, as any caller of dlopen() does.
#pragma weak dlsym
#pragma weak dlerror

namespace litefs {
namespace {

constexpr const char* kHookedNames[] = {"fcntl", "fcntl64", "write", "pwrite", "pwrite64", "open", "open64"};
constexpr size_t kFcntlNames = 2;

struct Rebinding {
  uintptr_t inside;                          // an address in the library
  void* functions[std::size(kHookedNames)];  // what the program itself calls by these names
};

template <class Type>
Type* at_address(uintptr_t address) {
  return reinterpret_cast<Type*>(address);  // NOLINT(performance-no-int-to-ptr): ELF has addresses as numbers
}

// A library that is loaded, as its program headers describe it.
class LoadedLibrary {
 public:
  explicit LoadedLibrary(const dl_phdr_info& info) : info_(info) {}

  bool has_in(uint32_t type, uintptr_t address) const {
    for (int i = 0; i < info_.dlpi_phnum; ++i) {
      const Elf64_Phdr& segment = info_.dlpi_phdr[i];
      if (segment.p_type == type && address - info_.dlpi_addr - segment.p_vaddr < segment.p_memsz) return true;
    }
    return false;
  }

  // Calls visit(index in kHookedNames, place of the function's address) for a table of relocations.
  template <class Visit>
  void for_each_hooked(int64_t table_tag, int64_t size_tag, const Visit& visit) const {
    const auto* const symbols = at_address<const Elf64_Sym>(address_of(DT_SYMTAB));
    const auto* const names = at_address<const char>(address_of(DT_STRTAB));
    const auto* const table = at_address<const Elf64_Rela>(address_of(table_tag));
    for (size_t i = 0, count = value_of(size_tag) / sizeof *table; i < count; ++i) {
      const Elf64_Sym& symbol = symbols[ELF64_R_SYM(table[i].r_info)];
      if (symbol.st_name == 0 || symbol.st_shndx != SHN_UNDEF || table[i].r_addend != 0) continue;
      for (size_t hook = 0; hook < std::size(kHookedNames); ++hook) {
        if (strcmp(names + symbol.st_name, kHookedNames[hook]) == 0) visit(hook, info_.dlpi_addr + table[i].r_offset);
      }
    }
  }

  // The loader has made the whole pages of PT_GNU_RELRO read-only.
  void store(uintptr_t place, void* function) const {
    if (!function || *at_address<void*>(place) == function) return;
    const uintptr_t page_bytes = getauxval(AT_PAGESZ), page = place - place % page_bytes;
    const bool is_protected = has_in(PT_GNU_RELRO, page + page_bytes - 1);
    if (is_protected && syscall(SYS_mprotect, page, page_bytes, PROT_READ | PROT_WRITE) != 0) return;
    *at_address<void*>(place) = function;
    if (is_protected) syscall(SYS_mprotect, page, page_bytes, PROT_READ);
  }

 private:
  uint64_t value_of(int64_t tag) const {
    for (int i = 0; i < info_.dlpi_phnum; ++i) {
      if (info_.dlpi_phdr[i].p_type != PT_DYNAMIC) continue;
      const auto* entry = at_address<const Elf64_Dyn>(info_.dlpi_addr + info_.dlpi_phdr[i].p_vaddr);
      while (entry->d_tag != DT_NULL && entry->d_tag != tag) ++entry;
      return entry->d_tag == tag ? entry->d_un.d_val : 0;
    }
    return 0;
  }

  // Some loaders add the library's base to the dynamic section's addresses, and some do not.
  uintptr_t address_of(int64_t tag) const {
    const uint64_t value = value_of(tag);
    return value < info_.dlpi_addr ? info_.dlpi_addr + value : value;
  }

  const dl_phdr_info& info_;
};

// SQLite keeps its system calls in a table in its data, and so takes the address of fcntl().
int rebind_if_inside(dl_phdr_info* info, size_t /*size*/, void* argument) {
  const Rebinding& rebinding = *static_cast<const Rebinding*>(argument);
  const LoadedLibrary library(*info);
  if (!library.has_in(PT_LOAD, rebinding.inside)) return 0;
  bool is_sqlite = false;
  library.for_each_hooked(DT_RELA, DT_RELASZ, [&](size_t hook, uintptr_t place) {
    is_sqlite = is_sqlite || (hook < kFcntlNames && !library.has_in(PT_GNU_RELRO, place));
  });
  if (!is_sqlite || *info->dlpi_name == '\0') return 1;
  const auto store = [&](size_t hook, uintptr_t place) { library.store(place, rebinding.functions[hook]); };
  library.for_each_hooked(DT_RELA, DT_RELASZ, store);
  library.for_each_hooked(DT_JMPREL, DT_PLTRELSZ, store);
  return 1;
}

}  // namespace

void rebind_sqlite(void* module) {
  Rebinding rebinding{};
  for (size_t i = 0; i < std::size(kHookedNames); ++i) rebinding.functions[i] = dlsym(RTLD_DEFAULT, kHookedNames[i]);
  // The module may depend on SQLite, or have a hidden one inside.
  void* const places[] = {dlsym(module, "sqlite3_libversion"), static_cast<link_map*>(module)->l_ld};
  dlerror();  // NOLINT(concurrency-mt-unsafe): forgets this thread's failed look-ups
  for (void* const place : places) {
    rebinding.inside = reinterpret_cast<uintptr_t>(place);
    if (place) dl_iterate_phdr(rebind_if_inside, &rebinding);
  }
}

}  // namespace litefs
