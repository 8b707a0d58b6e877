// Notes on two nodes: a primary, which takes them, and a replica, which has its own live copy.
//
//   npm install PATH/litefs-VERSION-linux-ARCH.npm.tgz
//   node notes.js
//
// litefs.connect() starts the node and returns a plain connection of better-sqlite3. Here both nodes are processes of
// this machine, in a directory that is removed at the end. It exits with 0 if all went as told.
'use strict';

const { fork } = require('node:child_process');
const crypto = require('node:crypto');
const fs = require('node:fs');
const net = require('node:net');
const os = require('node:os');
const path = require('node:path');
const litefs = require('litefs/better-sqlite3');

const WAIT_MS = 60000;

// Each node finds its configuration by LITEFS_CONFIG.
function primary() {
  const notes = litefs.connect('notes.db');
  notes.pragma('journal_mode = WAL');
  notes.transaction(() => {
    notes.exec('CREATE TABLE note(text)');
    const insert = notes.prepare('INSERT INTO note VALUES(?)');
    for (const text of ['buy milk', 'water the plants']) insert.run(text);
  })();
  const position = litefs.position('notes.db');
  console.log(`the ${litefs.role()} has taken 2 notes, and is at ${position}`);
  process.send(position);
  process.on('message', () => process.exit(0));
}

function replica() {
  litefs.start();
  process.on('message', async (position) => {
    // Whoever has written there wants to read it here: wait for that very state.
    if (!await litefs.wait('notes.db', position, WAIT_MS)) throw new Error('the notes did not arrive');
    const notes = litefs.connect('notes.db');
    const texts = notes.prepare('SELECT text FROM note').pluck().all();
    console.log(`the ${litefs.role()} reads ${JSON.stringify(texts)}`);
    try {
      notes.exec("INSERT INTO note VALUES('not here')");
    } catch (error) {
      console.log(`a write on it fails (${error.message}): the primary is ${litefs.primary()}`);
      process.exit(0);
    }
    throw new Error('the replica took a write');
  });
}

function writeConfig(directory, name, address, primaryAddress) {
  const file = path.join(directory, `${name}.yml`);
  fs.writeFileSync(file, [
    'data:', `  dir: "${directory}/${name}"`,
    'http:', `  addr: "${address}"`,
    'lease:', '  type: static', `  hostname: ${name}`, `  candidate: ${name === 'primary'}`,
    `  advertise-url: "http://${primaryAddress}"`, ''].join('\n'));
  return file;
}

function freeAddress() {
  return new Promise((resolve, reject) => {
    const probe = net.createServer();
    probe.on('error', reject);
    probe.listen(0, '127.0.0.1', () => {
      const address = `127.0.0.1:${probe.address().port}`;
      probe.close(() => resolve(address));
    });
  });
}

function start(role, config) {
  return fork(__filename, [role], { env: { ...process.env, LITEFS_CONFIG: config } });
}

function ended(child) {
  return new Promise((resolve) => child.on('exit', (code) => resolve(code)));
}

async function main() {
  // Nodes that share a secret speak TLS, and let nobody else in. Both processes inherit it.
  process.env.LITEFS_SECRET = crypto.randomBytes(32).toString('hex');
  using scratch = fs.mkdtempDisposableSync(path.join(os.tmpdir(), 'litefs-notes-'));
  const address = await freeAddress();
  const first = start('primary', writeConfig(scratch.path, 'primary', address, address));
  const second = start('replica', writeConfig(scratch.path, 'replica', '127.0.0.1:0', address));
  const ends = [ended(first), ended(second)];
  first.on('message', (position) => second.send(position));
  // A node that fails takes the other one with it.
  first.on('exit', () => second.kill());
  second.on('exit', () => first.connected && first.send('done'));
  const codes = await Promise.all(ends);
  return codes.every((code) => code === 0) ? 0 : 1;
}

const roles = { primary, replica };
if (process.argv[2] in roles) {
  roles[process.argv[2]]();
} else {
  main().then((code) => process.exit(code));
}
