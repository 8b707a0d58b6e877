"""A page of notes. It uses plain sqlite3 and knows nothing about replication: the proxy sends writes to the primary."""
import os
import socket
import sqlite3
from contextlib import closing
from pathlib import Path

from flask import Flask, abort, make_response, redirect, render_template, request
from werkzeug.wrappers import Response

DATABASE = Path(os.environ["DATABASE"]).absolute()
NODE = os.environ.get("NODE_NAME") or socket.gethostname()
NOTE_LENGTH = 500
PAGE_LENGTH = 50
BODY_BYTES = 16 * 1024
LAST_ID = 2**63 - 1

app = Flask(__name__)


def connect() -> "closing[sqlite3.Connection]":
    # With mode=rw a missing database is an error. Only migrate.py creates it, on the primary.
    return closing(sqlite3.connect(f"{DATABASE.as_uri()}?mode=rw", uri=True, timeout=3, isolation_level=None))


def role() -> str:
    """Only for display. The node keeps this file beside the databases."""
    try:
        return DATABASE.with_name(".role").read_text(encoding="utf-8").strip()
    except OSError:
        return ""


def page(status: int = 200, problem: str = "", draft: str = "") -> Response:
    before = max(0, min(request.args.get("before", LAST_ID, type=int), LAST_ID))
    with connect() as db:
        db.row_factory = sqlite3.Row
        notes = db.execute("SELECT id, text, created, node FROM notes WHERE id < ? ORDER BY id DESC LIMIT ?",
                           (before, PAGE_LENGTH + 1)).fetchall()
    html = render_template("notes.html", notes=notes[:PAGE_LENGTH], has_more=len(notes) > PAGE_LENGTH, node=NODE,
                           role=role(), problem=problem, draft=draft, note_length=NOTE_LENGTH)
    return make_response(html, status)


def write(statement: str, *values: object, draft: str = "") -> Response:
    try:
        with connect() as db:
            db.execute(statement, values)
    except sqlite3.OperationalError as error:
        # "database is locked" is what a request gets if its node stops being the primary just then.
        app.logger.warning("a write failed: %s", error)
        return page(503, "The change was not saved. Please try again.", draft)
    return redirect("/", 303)


@app.before_request
def check_post() -> None:
    if request.method != "POST":
        return
    # Browsers say where a form comes from. Unlike a token, that needs no key that all nodes share.
    site, origin = request.headers.get("Sec-Fetch-Site"), request.headers.get("Origin")
    is_own = site in ("same-origin", "none") if site else not origin or origin.partition("://")[2] == request.host
    if not is_own:
        abort(403, "This form comes from another site.")
    if "Transfer-Encoding" in request.headers:
        abort(411)
    if (request.content_length or 0) > BODY_BYTES:
        abort(413)


@app.after_request
def add_headers(response: Response) -> Response:
    response.headers["X-Served-By"] = NODE
    response.headers["X-Content-Type-Options"] = "nosniff"
    response.headers["Content-Security-Policy"] = (
        "default-src 'none'; style-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
    response.headers.setdefault("Cache-Control", "no-store")
    return response


@app.get("/")
def list_notes() -> Response:
    return page()


@app.post("/notes")
def add_note() -> Response:
    text = request.form.get("text", "").replace("\r\n", "\n").strip()
    if not 0 < len(text) <= NOTE_LENGTH or "\0" in text:
        return page(400, f"A note is a text of 1 to {NOTE_LENGTH} characters.", text.replace("\0", ""))
    return write("INSERT INTO notes(text, node) VALUES(?, ?)", text, NODE, draft=text)


@app.post(f"/notes/<int(max={LAST_ID}):note>/delete")
def delete_note(note: int) -> Response:
    return write("DELETE FROM notes WHERE id = ?", note)


@app.get("/healthz")
def health() -> Response:
    with connect() as db:
        db.execute("SELECT id FROM notes LIMIT 1")
    return Response("ok\n", mimetype="text/plain")


@app.errorhandler(sqlite3.Error)
def database_failed(error: sqlite3.Error) -> Response:
    app.logger.error("%s: %s", DATABASE, error)
    return Response("The database is not available.\n", 503, mimetype="text/plain")
