-- The node that wrote a note. The default lets the previous version go on writing during the deploy.
ALTER TABLE notes ADD COLUMN node TEXT NOT NULL DEFAULT '';
