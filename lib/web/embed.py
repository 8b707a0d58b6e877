"""embed.py FILE OUT: writes a file's text and a zero byte as the initialiser of an array of char, to be included.

A string literal may not have more than 65,536 bytes. JSON loses its indentation, which is half of it."""

import pathlib
import re
import sys

text = pathlib.Path(sys.argv[1]).read_bytes()
if sys.argv[1].endswith(".json"):
    text = re.sub(rb"\n +", b"\n", text)
lines = (text + b"\0").splitlines(keepends=True)
rows = ("".join(f"'\\x{byte:02x}'," for byte in line) for line in lines)
pathlib.Path(sys.argv[2]).write_text("{" + "\n".join(rows) + "}\n")
