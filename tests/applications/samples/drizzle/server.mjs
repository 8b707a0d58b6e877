import {createServer} from 'node:http';
import {sqliteTable, text} from 'drizzle-orm/sqlite-core';
import {db} from './database.mjs';

const notes = sqliteTable('notes', {name: text()});
await db.run('CREATE TABLE IF NOT EXISTS notes(name)');

createServer((request, response) => {
  db.insert(notes).values({name: request.url.split('/').pop()})
    .then(() => response.writeHead(201).end(), error => response.writeHead(500).end(String(error)));
}).listen(3000, '127.0.0.1');
