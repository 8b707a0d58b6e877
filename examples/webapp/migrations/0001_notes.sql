-- With AUTOINCREMENT no id is used twice, so the delete button of an old page never hits a new note.
CREATE TABLE notes(
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  text TEXT NOT NULL,
  created TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP
);
