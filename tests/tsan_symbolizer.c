// Gives the thread sanitizer the names of functions and variables, from a module's symbol table. .ci/sanitize links it
// into every program, and the sanitizer then starts no llvm-symbolizer.
//
// The sanitizer needs names to match each report with tsan.supp, and the whole process waits meanwhile. Starting
// llvm-symbolizer takes long enough for a primary to lose its lease. And it is reached through pipes, whose numbers
// mean other files in a thread with a descriptor table of its own: there the process hangs, or writes into such a file.
#include <elf.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

// NOLINTBEGIN(bugprone-reserved-identifier): the C++ runtime and the sanitizer have chosen these names.
char* __cxa_demangle(const char* name, char* buffer, size_t* size, int* status);

struct Symbol {
  char name[1024];
  uint64_t start;
  uint64_t size;
};

static void find_in_image(const char* image, uint64_t offset, struct Symbol* found) {
  const Elf64_Ehdr* header = (const Elf64_Ehdr*)image;
  const Elf64_Shdr* sections = (const Elf64_Shdr*)(image + header->e_shoff);
  for (const Elf64_Shdr* table = sections; table < sections + header->e_shnum; ++table) {
    if (table->sh_type != SHT_SYMTAB && table->sh_type != SHT_DYNSYM) continue;
    const Elf64_Sym* symbols = (const Elf64_Sym*)(image + table->sh_offset);
    const size_t symbol_count = table->sh_size / sizeof *symbols;
    for (const Elf64_Sym* symbol = symbols; symbol < symbols + symbol_count; ++symbol) {
      if (offset - symbol->st_value >= symbol->st_size || ELF64_ST_TYPE(symbol->st_info) == STT_TLS) continue;
      const char* name = image + sections[table->sh_link].sh_offset + symbol->st_name;
      char* demangled = name[0] == '_' && name[1] == 'Z' ? __cxa_demangle(name, NULL, NULL, NULL) : NULL;
      (void)snprintf(found->name, sizeof found->name, "%s", demangled ? demangled : name);
      free(demangled);
      found->start = symbol->st_value;
      found->size = symbol->st_size;
      return;
    }
  }
}

// The name is "??" where the module has none for the offset.
static struct Symbol find_symbol(const char* module, uint64_t offset) {
  struct Symbol found = {.name = "??"};
  // Past the sanitizer, which could find a race on the descriptor, and would wait for its own report to end.
  const int file = (int)syscall(SYS_openat, AT_FDCWD, module, O_RDONLY | O_CLOEXEC);
  if (file < 0) return found;
  const size_t size = (size_t)lseek(file, 0, SEEK_END);
  void* image = mmap(NULL, size, PROT_READ, MAP_PRIVATE, file, 0);
  syscall(SYS_close, file);
  if (image == MAP_FAILED) return found;
  find_in_image(image, offset, &found);
  munmap(image, size);
  return found;
}

// Both answer in the format of llvm-symbolizer.
bool __sanitizer_symbolize_code(const char* module, uint64_t offset, char* answer, int size) {
  const struct Symbol symbol = find_symbol(module, offset);
  return snprintf(answer, (size_t)size, "%s\n??:0:0\n\n", symbol.name) < size;
}

bool __sanitizer_symbolize_data(const char* module, uint64_t offset, char* answer, int size) {
  const struct Symbol symbol = find_symbol(module, offset);
  return snprintf(answer, (size_t)size, "%s\n%" PRIu64 " %" PRIu64 "\n\n", symbol.name, symbol.start, symbol.size) <
         size;
}

// The sanitizer calls these too if the first is there.
bool __sanitizer_symbolize_set_demangle(bool is_on) { return is_on; }
bool __sanitizer_symbolize_set_inline_frames(bool is_on) { return is_on; }
void __sanitizer_symbolize_flush(void) {}

bool __sanitizer_symbolize_demangle(const char* name, char* answer, int size) {
  return snprintf(answer, (size_t)size, "%s", name) < size;
}
// NOLINTEND(bugprone-reserved-identifier)
