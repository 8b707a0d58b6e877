"""embed.py FILE OUT: writes a file's text as a string literal of C++, to be included."""

import pathlib
import sys

pathlib.Path(sys.argv[2]).write_bytes(b'R"litefs(' + pathlib.Path(sys.argv[1]).read_bytes() + b')litefs"\n')
