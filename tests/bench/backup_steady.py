"""The rows of backup.py in which requests are counted, and that of the writer's speed."""

import bisect
import collections
import contextlib
import functools
import itertools
import random
import shutil
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from backup_columns import APP, INDEX, INSERT, MB, TABLE, Litestream, Plain, Serve, cpu_s, create, peak_mb

COMMITS_PER_S = 100
SETTLE_S = 5
SLICE_S = 2


def side_by_side(jobs):
    with ThreadPoolExecutor(max(1, len(jobs))) as pool:
        return [future.result() for future in [pool.submit(job) for job in jobs]]


def commit_steadily(column, seconds):
    """Each commit goes to a random database. Returns when each had ended, by time.monotonic()."""
    chance, ends = random.Random(2), []
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(column.connect(path.name)) for path in sorted(column.directory.glob("*.db"))]
        began = time.monotonic()
        for number, row in zip(range(round(seconds * COMMITS_PER_S)), column.bench.rows.stream()):
            # Commits at fixed times would keep step with the uploads.
            time.sleep(max(0, began + (number + chance.random()) / COMMITS_PER_S - time.monotonic()))
            chance.choice(connections).execute(INSERT, row)
            ends.append(time.monotonic())
    return ends


def answered(column, method=None, key=""):
    """Leaves out a request that met a connection which MinIO had closed: that is the relay's fault."""
    return [request for request in column.relay.seen(method, key) if request.seconds]


def requests_of(column):
    return collections.Counter(request.method for request in answered(column))


def settle(column):
    time.sleep(SETTLE_S)
    if column.relay:
        column.relay.clear()


def idle(bench):
    def measure(column):
        create(column.directory / APP, TABLE)
        with column:
            commit_steadily(column, 1)
            column.sync()
            settle(column)
            time.sleep(bench.options.seconds)
            bench.report("idle", column.name, requests=len(answered(column)), by_method=requests_of(column))

    side_by_side([functools.partial(measure, tool(bench, counted=True)) for tool in bench.tools])


def uploaded_bytes(bench):
    seconds = bench.options.seconds

    def measure(row, schema, name, column):
        create(column.directory / APP, *schema)
        with column:
            settle(column)
            commits = len(commit_steadily(column, seconds))
            column.sync()
            time.sleep(SETTLE_S)
            by_folder = collections.Counter()
            for request in answered(column, "PUT"):
                by_folder[request.key.split("/")[2 if isinstance(column, Litestream) else 1]] += request.request_bytes
            bench.report(row, name, mb=by_folder.total() / MB, bytes_per_commit=round(by_folder.total() / commits),
                         by_folder=by_folder, by_method=requests_of(column))

    jobs = []
    for row, schema in {"bytes_index": (TABLE, INDEX), "bytes_append": (TABLE,)}.items():
        columns = {tool.name: tool(bench, counted=True) for tool in bench.tools}
        # The hourly regrouping would not be in the run. Here it comes twice, and takes nearly all commits.
        columns["litefs_regrouping"] = Serve(bench, counted=True, hourly_ms=round((seconds + SETTLE_S) * 485))
        jobs += [functools.partial(measure, row, schema, *each) for each in columns.items()]
    side_by_side(jobs)


def watch_uploads(column, is_over):
    """Returns the PUTs of new transactions, each with a mark of the last commit that it holds.

    The mark of litefs is a TXID. That of Litestream is the time in the file's header, by time.monotonic()."""
    uploads, seen = [], 0
    for is_last in iter(is_over, None):
        if isinstance(column, Litestream):
            puts = answered(column, "PUT", "/0000/")
            for put in puts[seen:]:
                wall_ms = int.from_bytes(column.bench.minio.get(put.key)[32:40], "big")
                uploads.append((put, wall_ms / 1000 - time.time() + time.monotonic()))
            seen = len(puts)
        else:
            txid = column.stored_txid()
            puts = answered(column, "PUT", "/log/")
            if puts and txid != seen:
                uploads.append((puts[-1], txid))
            seen = txid
        if is_last:
            break
        time.sleep(0.25)
    return uploads


def lag(bench):
    def measure(column):
        create(column.directory / APP, TABLE, INDEX)
        with column, ThreadPoolExecutor(1) as pool:
            settle(column)
            first = column.txid() + 1 if isinstance(column, Serve) else None
            writer = pool.submit(commit_steadily, column, bench.options.seconds)
            uploads = watch_uploads(column, writer.done)
            marks, lags = [mark for _, mark in uploads], []
            for number, ended in enumerate(writer.result()):
                index = bisect.bisect_left(marks, ended if first is None else first + number)
                if index < len(uploads):
                    lags.append(uploads[index][0].began + uploads[index][0].seconds - ended)
            requests = [put.seconds for put, _ in uploads]
            bench.report("lag", column.name, commits=len(lags), median_s=statistics.median(lags),
                         p99_s=statistics.quantiles(lags, n=100)[-1], max_s=max(lags),
                         request_median_s=statistics.median(requests),
                         request_p99_s=statistics.quantiles(requests, n=100, method="inclusive")[-1])

    side_by_side([functools.partial(measure, tool(bench, counted=True)) for tool in bench.tools])


def many(bench):
    """One column after the other, as Litestream needs most of two cores here."""
    template = create(bench.top / "template.db", TABLE, INDEX)
    columns = {"litefs_without": Serve(bench, store=None), **{t.name: t(bench, counted=True) for t in bench.tools}}
    for name, column in columns.items():
        for number in range(bench.options.databases):
            shutil.copy(template, column.directory / f"{number}.db")
        with column:
            settle(column)
            began, cpu_before = time.monotonic(), column.cpu_s()
            commits = len(commit_steadily(column, bench.options.seconds / 5))
            took_s = time.monotonic() - began
            requests = requests_of(column) if column.relay else {}
            bench.report("many", name, commits_per_s=commits / took_s, puts_per_s=requests.get("PUT", 0) / took_s,
                         requests_per_s=sum(requests.values()) / took_s, peak_mb=peak_mb(column.process.pid),
                         cores=(column.cpu_s() - cpu_before) / took_s)


def write_slice(column, connection, rows):
    """The column's process runs only in its own slices, so all of its work is in them."""
    minio = column.bench.minio.process.pid
    own_s, minio_s = column.cpu_s(), cpu_s(minio)
    column.run(True)
    count, began = 0, time.monotonic()
    while (took_s := time.monotonic() - began) < SLICE_S:
        connection.execute(INSERT, next(rows))
        count += 1
    column.run(False)
    return {"per_s": count / took_s, "cores": (column.cpu_s() - own_s) / took_s,
            "minio_cores": (cpu_s(minio) - minio_s) / took_s}


def writer(bench):
    rows = list(itertools.islice(bench.rows.stream(), 200_000))
    baselines = {"litefs": "litefs_without", "litefs_directory": "litefs_without", "litestream": "plain"}
    for synchronous in ("NORMAL", "FULL"):
        columns = {"litefs": Serve(bench), "litefs_without": Serve(bench, store=None),
                   "litefs_directory": Serve(bench, store="directory")}
        if Litestream in bench.tools:
            columns.update(plain=Plain(bench), litestream=Litestream(bench))
        slices = {name: [] for name in columns}
        with contextlib.ExitStack() as stack:
            turns = []
            for name, column in columns.items():
                create(column.directory / APP, TABLE, INDEX)
                stack.enter_context(column)
                connection = stack.enter_context(column.connect(APP, synchronous))
                turns.append((name, (column, connection, itertools.cycle(rows))))
                stack.callback(column.run, True)
                write_slice(*turns[-1][1])  # the WAL grows to its usual size
            with bench.timing():
                for _ in range(bench.options.rounds):
                    for name, turn in turns:
                        slices[name].append(write_slice(*turn))
                    turns.reverse()
            columns["litefs"].run(True)
            assert not columns["litefs"].has_gap(), "the backup has not kept up"
        for name, own in slices.items():
            figures = {key: statistics.mean(each[key] for each in own) for key in own[0]}
            if name in baselines:
                ratios = [on["per_s"] / off["per_s"] for on, off in zip(own, slices[baselines[name]])]
                low, ratio, high = (round(each, 3) for each in statistics.quantiles(ratios, method="inclusive"))
                figures.update(ratio=ratio, quartiles=[low, high])
            bench.report(f"writer_{synchronous.lower()}", name, **figures)
