"""The lists of what the releases have offered, under interface/: an item a line.

A gatherer(case, product) yields the items of one list, as it finds them in a built product. It runs in the sandbox, and
the case's nodes have the product's program. It yields nothing for what an early release does not have.
"""

from pathlib import Path
from typing import NamedTuple

import interface_library
import interface_node
import interface_program
from releases import HERE


class Product(NamedTuple):
    program: Path
    library: Path
    extension: Path
    include: Path


GATHERERS = {
    "symbols": interface_library.symbols,
    "header": interface_library.header,
    "sql": interface_library.sql,
    "commands": interface_program.commands,
    "exit_codes": interface_program.exit_codes,
    "configuration": interface_program.configuration,
    "mount_files": interface_node.mount_files,
    "routes": interface_node.routes,
    "json_keys": interface_node.json_keys,
    "metrics": interface_node.metrics,
}


def list_file(name):
    return HERE / "interface" / f"{name}.txt"


def listed(name):
    return set(list_file(name).read_text().splitlines())
