"""Draws the README's chart from the JSON lines of postgres.py, commits.py and litefs-bench, on standard input."""

import collections
import json
import math
import sys

Panel = collections.namedtuple("Panel", "title baseline workloads columns")
PANELS = (
    Panel("Three nodes of which a quorum syncs, as a ratio to PostgreSQL with two standbys. Longer is faster.",
          "PostgreSQL",
          {"web_read_32": "web: read, 32 clients", "web_write_32": "web: write, 32 clients",
           "web_write_1": "web: write, one client", "synced_1": "embedded: commit, 1 writer",
           "synced_8": "embedded: commit, 8 writers"},
          {"primary": ("liblitefs", "#0072b2")}),
    Panel("A new process's first second, as a ratio to plain SQLite.", "plain SQLite",
          {"point_read": "read one row", "one_row_normal": "commit one row, NORMAL",
           "one_row_full": "commit one row, FULL", "update_200": "update 200 scattered rows",
           "connect_read": "open, read, close", "connect_insert": "open, insert, close"},
          {"serve_backup": ("serve, a backup", "#0072b2"), "serve": ("serve, a replica", "#56b4e9"),
           "mount": ("mount, a replica", "#009e73"), "litestream": ("Litestream", "#999999")}))
WIDTH, LEFT, RIGHT, HEAD, FOOT, BAR, GAP = 720, 190, 50, 60, 24, 13, 14


def text(x, y, words, anchor="start"):
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{words}</text>'


def box(x, y, width, height, colour):
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{width:.0f}" height="{height:.0f}" fill="{colour}"/>'


def cells_of(panel):
    return [(bench, column) for bench in panel.workloads for column in panel.columns]


def height_of(panel):
    return HEAD + (BAR * len(panel.columns) + GAP) * len(panel.workloads) + FOOT


def draw_panel(panel, top, ratios):
    unit = (WIDTH - LEFT - RIGHT) / (math.ceil(2 * max(1, *(ratios[cell] for cell in cells_of(panel)))) / 2)
    group, first, bottom = BAR * len(panel.columns) + GAP, top + HEAD, top + height_of(panel) - FOOT
    yield text(10, top + 20, panel.title)
    for number, (label, colour) in enumerate(panel.columns.values()):
        left = LEFT + 130 * number
        yield box(left, top + 33, BAR, BAR, colour) + text(left + BAR + 4, top + 44, label)
    yield box(LEFT + unit, first - 4, 1, bottom - first, "#cccccc")
    yield text(LEFT + unit, bottom + 10, panel.baseline, "middle")
    for row, (bench, label) in enumerate(panel.workloads.items()):
        yield text(LEFT - 8, first + group * row + (group - GAP) / 2 + 4, label, "end")
        for number, (column, (_, colour)) in enumerate(panel.columns.items()):
            ratio, y = ratios[bench, column], first + group * row + BAR * number
            yield box(LEFT, y, unit * ratio, BAR - 2, colour)
            yield text(LEFT + unit * ratio + 4, y + BAR - 3, f"{ratio:.2f}")


def chart(ratios):
    heights = list(map(height_of, PANELS))
    yield (f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {sum(heights)}" width="{WIDTH}" '
           'font-family="sans-serif" font-size="12">')
    yield box(0, 0, WIDTH, sum(heights), "white")
    for number, panel in enumerate(PANELS):
        yield from draw_panel(panel, sum(heights[:number]), ratios)
    yield "</svg>"


def main():
    ratios, group_rates = {}, {}
    for each in map(json.loads, sys.stdin):
        if each.get("contender") == "vfs_group":
            group_rates[each["bench"]] = each["per_s"]
        elif each.get("contender") == "postgres":
            ratios[each["bench"], "primary"] = group_rates[each["bench"]] / each["per_s"]
        elif each.get("start") == "cold":
            ratios[each["bench"], each["target"]] = each["ratio"]
        elif each.get("bench", "").startswith("web_"):
            ratios[each["bench"], "primary"] = each["per_s"]["primary"] / each["per_s"]["postgres"]
    if missing := [" of ".join(cell) for panel in PANELS for cell in cells_of(panel) if cell not in ratios]:
        sys.exit(f"the input has no result for {', '.join(missing)}")
    print(*chart(ratios), sep="\n")


if __name__ == "__main__":
    main()
