"""Draws the README's chart: litefs-bench's JSON lines on standard input, SVG on standard output."""

import json
import math
import sys

WORKLOADS = {"point_read": "read one row", "one_row_normal": "commit one row, NORMAL",
             "one_row_full": "commit one row, FULL", "update_200": "update 200 scattered rows",
             "connect_read": "open, read, close", "connect_insert": "open, insert, close"}
COLUMNS = {"serve_backup": ("serve, a backup", "#0072b2"), "serve": ("serve, a replica", "#56b4e9"),
           "mount": ("mount, a replica", "#009e73"), "litestream": ("Litestream", "#999999")}
WIDTH, LEFT, RIGHT, TOP, BAR, GAP = 720, 190, 50, 60, 13, 14


def text(x, y, words, anchor="start"):
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{words}</text>'


def box(x, y, width, height, colour):
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{width:.0f}" height="{height:.0f}" fill="{colour}"/>'


def chart(ratios):
    unit = (WIDTH - LEFT - RIGHT) / (math.ceil(2 * max(ratios.values())) / 2)
    group = BAR * len(COLUMNS) + GAP
    bottom = TOP + group * len(WORKLOADS)
    yield (f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + 20}" width="{WIDTH}" '
           'font-family="sans-serif" font-size="12">')
    yield box(0, 0, WIDTH, bottom + 20, "white")
    yield text(10, 20, "Throughput in a new process's first second, as a ratio to plain SQLite. Longer is faster.")
    for number, (label, colour) in enumerate(COLUMNS.values()):
        yield box(LEFT + 130 * number, 33, BAR, BAR, colour) + text(LEFT + 130 * number + BAR + 4, 44, label)
    yield box(LEFT + unit, TOP - 4, 1, bottom - TOP, "#cccccc")
    yield text(LEFT + unit, bottom + 10, "plain SQLite", "middle")
    for row, (bench, label) in enumerate(WORKLOADS.items()):
        yield text(LEFT - 8, TOP + group * row + (group - GAP) / 2 + 4, label, "end")
        for number, (column, (_, colour)) in enumerate(COLUMNS.items()):
            ratio, y = ratios[bench, column], TOP + group * row + BAR * number
            yield box(LEFT, y, unit * ratio, BAR - 2, colour)
            yield text(LEFT + unit * ratio + 4, y + BAR - 3, f"{ratio:.2f}")
    yield "</svg>"


def main():
    ratios = {(each["bench"], each["target"]): each["ratio"] for each in map(json.loads, sys.stdin)
              if each.get("start") == "cold" and each["bench"] in WORKLOADS and each["target"] in COLUMNS}
    missing = [f"{bench} of {column}" for bench in WORKLOADS for column in COLUMNS if (bench, column) not in ratios]
    if missing:
        sys.exit(f"the input has no cold result for {', '.join(missing)}")
    print(*chart(ratios), sep="\n")


if __name__ == "__main__":
    main()
