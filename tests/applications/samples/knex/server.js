// Notes behind a login. Each request of a session writes, also a GET.
const {randomUUID} = require('node:crypto');
const {createServer} = require('node:http');
const {text} = require('node:stream/consumers');
const knex = require('knex')(require('./knexfile'));

async function answer(request, response) {
  const form = new URLSearchParams(await text(request));
  if (request.url === '/login') {
    if (form.get('password') !== process.env.PASSWORD) return response.writeHead(401).end();
    const id = randomUUID();
    await knex('sessions').insert({id, used_at: Date.now()});
    return response.writeHead(201, {'Set-Cookie': `session=${id}`}).end();
  }
  const id = /session=([\w-]+)/.exec(request.headers.cookie)?.[1] ?? '';
  if (!await knex('sessions').where({id}).update({used_at: Date.now()})) return response.writeHead(401).end();
  if (request.method === 'GET') return response.end(JSON.stringify(await knex('notes').pluck('name')));
  await knex('notes').insert({name: form.get('name')});
  response.writeHead(201).end();
}

knex.migrate.latest().then(() => createServer((request, response) => {
  answer(request, response).catch(error => {
    console.error(`request failed: ${error.code}`);
    response.writeHead(500).end();
  });
}).listen(3000));
