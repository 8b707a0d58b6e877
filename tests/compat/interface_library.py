"""Gathers what the libraries offer: symbols, the C header, SQL. interface.py says what a gatherer is."""

import json
import os
import re
import subprocess
import sys

from support import sandbox

# The compiler names each type, so that a typedef, a parameter's name or a line break changes no item.
DESCRIBE = """#include <cxxabi.h>
#include <litefs/litefs.h>
#include <cstddef>
#include <cstdio>
#include <typeinfo>
#define TYPE(...) abi::__cxa_demangle(typeid(__VA_ARGS__).name(), nullptr, nullptr, nullptr)
#define FUNCTION(f) std::printf("function %s: %s\\n", #f, TYPE(f));
#define TYPEDEF(t) std::printf("typedef %s: %s\\n", #t, TYPE(t));
#define MEMBER(s, m) std::printf("member %s.%s: %s at %zu\\n", #s, #m, TYPE(decltype(s::m)), offsetof(s, m));
#define SIZE(s) std::printf("size of %s: %zu\\n", #s, sizeof(s));
"""
# It runs in a process of its own, as the extension's node lives until the process ends.
ASK_SQLITE = """
import sqlite3, sys
loader = sqlite3.connect(":memory:")
loader.enable_load_extension(True)
loader.load_extension(sys.argv[1])
db = sqlite3.connect("file:app.db?vfs=litefs", uri=True)
print("vfs litefs")
# litefs_control_* are private to the packages.
for name, count in db.execute("SELECT name, narg FROM pragma_function_list WHERE name GLOB 'litefs*' "
                              "AND name NOT GLOB 'litefs_control_*'"):
    print(f"function {name}, arguments: {count}")
for table, in db.execute("SELECT name FROM pragma_module_list WHERE name GLOB 'litefs*'").fetchall():
    for number, column in db.execute("SELECT cid, name FROM pragma_table_info(?)", (table,)):
        print(f"table {table}, column {number}: {column}")
# SQLite lists no pragma of a VFS, and passes over one that nobody knows.
for value in ("async", "replicas=2", "replicas=1, durable, timeout=1s", "default"):
    db.execute(f"PRAGMA litefs_durability = '{value}'")
    if db.execute("PRAGMA litefs_durability").fetchall():
        print(f"pragma litefs_durability = '{value}'")
"""


def compile_program(source, program, *flags):
    compiler = ["cc", "-std=gnu99"] if source.suffix == ".c" else ["c++", "-std=c++17", "-pthread"]
    sandbox.command(*compiler, source, *flags, "-o", program)


def symbols(case, product):
    for name, library in (("liblitefs.so", product.library), ("litefs_vfs.so", product.extension)):
        for line in sandbox.command("nm", "-D", "--defined-only", library).splitlines():
            yield f"{name}: {line.split()[-1].partition('@')[0]}"


def header(case, product):
    path = case.top / "all.h"
    path.write_text("".join(f"#include <litefs/{one.name}>\n" for one in sorted(product.include.glob("litefs/*.h"))))
    preprocess = ("cc", "-E", f"-I{product.include}", path)
    for name, value in re.findall(r"(?m)^#define (LITEFS_\w+) ?(.*)", sandbox.command(*preprocess, "-dM")):
        if not name.endswith("_H"):
            is_constant = value.isdigit() and not name.startswith("LITEFS_VERSION")
            yield f"constant {name}: {value}" if is_constant else f"macro {name}"
    text = sandbox.command(*preprocess, "-P")
    calls = [f"FUNCTION({name})" for name in re.findall(r"\b((?:sqlite3_)?litefs_\w+)\(", text)]
    calls += [f"TYPEDEF({name})" for name in re.findall(r"(?:long |\(\*)(litefs_\w+)[;)]", text)]
    for name, body in re.findall(r"(?s)struct (\w+) \{(.*?)\}", text):
        members = re.findall(r"(\w+);", body)
        calls += [f"MEMBER({name}, {member})" for member in members]
        if members[0] != "size":  # else it may grow
            calls.append(f"SIZE({name})")
    (case.top / "describe.cc").write_text(path.read_text() + DESCRIBE + "int main() {\n" + "\n".join(calls) + "\n}\n")
    compile_program(case.top / "describe.cc", case.top / "describe", f"-I{product.include}")
    yield from sandbox.command(case.top / "describe").splitlines()


def sql(case, product):
    config = case.top / "litefs.yml"
    config.write_text(json.dumps({"data": {"dir": str(case.top / "data")}, "http": {"addr": "127.0.0.1:20202"},
                                  "lease": {"type": "static", "candidate": True}}))
    return subprocess.run([sys.executable, "-c", ASK_SQLITE, product.extension], stdout=subprocess.PIPE, text=True,
                          check=True, env=os.environ | {"LITEFS_CONFIG": str(config)}).stdout.splitlines()
