"""A section of a page of recipes in docs/develop, carried out in a directory.

A code block behind a line that ends with "write `NAME`:" is that file, and one behind "add to `NAME`:" is its end. Any
other fenced block has commands.
"""

import re

from support.node import TOP

BLOCK = re.compile(r"(?:([Ww]rite|add to) `([^`]+)`:\n\n)?^```\w+\n(.*?)^```$", re.DOTALL | re.MULTILINE)


def write_files(page, title, directory):
    """Writes the section's files, and returns its commands."""
    section = (TOP / page).read_text().split(f"\n## {title}\n")[1].split("\n## ")[0]
    commands = ""
    for verb, name, text in BLOCK.findall(section):
        if not name:
            commands += text
            continue
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        with open(directory / name, "a" if verb == "add to" else "w") as file:
            file.write(text)
    return commands
