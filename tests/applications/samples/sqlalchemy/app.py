import flask
import sqlalchemy
from database import engine

notes = sqlalchemy.Table("notes", sqlalchemy.MetaData(), sqlalchemy.Column("name", sqlalchemy.Text))
notes.create(engine, checkfirst=True)
app = flask.Flask(__name__)


@app.post("/notes/<name>")
def add(name):
    with engine.begin() as connection:
        connection.execute(notes.insert().values(name=name))
    return "", 201
