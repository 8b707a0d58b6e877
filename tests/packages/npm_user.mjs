// node npm_user.mjs MODULE SCENE [ARGUMENT]: a program that uses the installed package, and makes its own checks.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import { Worker, isMainThread } from 'node:worker_threads';

const [moduleName, scene, argument] = process.argv.slice(2);
const config = 'litefs.yml';
const FOR_EVER_MS = 1000000;
// The scene 'workers' leaves the driver to its threads.
const litefs = scene === 'workers' && isMainThread ? undefined : await import(moduleName);

function insert(value) {
  const db = litefs.connect('app.db', { config });
  db.exec(`PRAGMA busy_timeout=${FOR_EVER_MS}; CREATE TABLE IF NOT EXISTS t(x)`);
  db.prepare('INSERT INTO t VALUES(?)').run(value);
  return db;
}

const values = (db, table = 't') => db.prepare(`SELECT x FROM ${table}`).all().map((row) => row.x);

const scenes = {
  async primary() {
    litefs.connect('app.db', { config }).exec('PRAGMA journal_mode=WAL');
    insert('hello');
    assert.deepEqual([litefs.role(), litefs.primary(), litefs.lag()], ['primary', null, 0]);
    console.log(litefs.position('app.db'));
    await once(process.stdin.resume(), 'end');
  },

  async replica() {
    assert.equal(await litefs.wait('app.db', argument, FOR_EVER_MS), true);
    assert.equal(await litefs.wait('app.db', 1000n, 5), false);
    const db = litefs.connect('app.db');
    assert.deepEqual([values(db), litefs.role(), litefs.primary()], [['hello'], 'replica', 'first']);
    assert.throws(() => db.exec('DELETE FROM t'), /readonly/);
  },

  names() {
    assert.ok(!fs.existsSync('data'), 'the import has started a node');
    assert.equal(createRequire(import.meta.url)(moduleName).connect, litefs.connect);
    const names = ['a b?mode=memory&vfs=unix#c.db', '100%25.db', 'file:x.db', ' é\'".db ', 'tenants/a.db'];
    const db = insert(1);
    fs.mkdirSync('data/db/tenants');
    for (const name of names) litefs.connect(name).exec('CREATE TABLE u(x); INSERT INTO u VALUES(2)');
    // The rest of the program keeps its own files.
    new db.constructor('plain.db').exec('CREATE TABLE own(x)');
    assert.ok(fs.existsSync('plain.db'));
    const listed = db.prepare('SELECT name FROM litefs_databases').all().map((row) => row.name);
    assert.deepEqual(listed.sort(), ['app.db', ...names].sort());
    db.prepare('ATTACH ? AS other').run(litefs.uri(names[0]));
    assert.deepEqual(values(db, 'other.u'), [2]);
    const reader = litefs.connect('app.db', moduleName === 'litefs' ? { readOnly: true } : { readonly: true });
    assert.throws(() => reader.exec('DELETE FROM t'), /readonly/);
  },

  async errors() {
    assert.throws(() => litefs.connect('app.db'), /LITEFS_CONFIG is not set/);
    assert.throws(() => litefs.connect('app.db', { config: 'absent.yml' }), /absent.yml/);
    insert(1);
    assert.throws(() => litefs.start('other.yml'), /is that of .*litefs.yml, not of .*other.yml/);
    assert.throws(() => litefs.connect('../app.db'), /unable to open database file: .*does not lie in/);
    assert.throws(() => litefs.backupSync('app.db'), /backup.url is not set/);
    for (const name of ['', ':memory:', 'a\0b', undefined]) assert.throws(() => litefs.connect(name), TypeError);
    await assert.rejects(litefs.wait('app.db', 1, NaN), RangeError);
  },

  past() {
    const sections = JSON.parse(fs.readFileSync(config, 'utf8'));
    fs.writeFileSync(config, JSON.stringify({ ...sections, backup: { url: `file://${process.cwd()}/store` } }));
    const db = insert(1);
    litefs.backupSync('app.db', FOR_EVER_MS);
    const at = `txid:${litefs.position('app.db')}`;
    db.exec('DELETE FROM t');
    assert.deepEqual(values(litefs.connect('app.db', { at })), [1]);
    db.prepare('ATTACH ? AS old').run(litefs.uri('app.db', { at }));
    db.exec('INSERT INTO t SELECT x + 1 FROM old.t');
    assert.deepEqual(values(db), [2]);
    assert.throws(() => db.exec('DELETE FROM old.t'), /readonly/);
    assert.throws(() => litefs.connect('app.db', { at: new Date('2200-01-01') }), /future/);
  },

  // The first worker starts the node, which outlives it.
  async workers() {
    if (!isMainThread) {
      insert(argument);
      return;
    }
    const work = (name) => once(new Worker(new URL(import.meta.url), { argv: [moduleName, scene, name] }), 'exit');
    await work('a');
    await Promise.all(['b', 'c', 'd'].map(work));
    const { connect } = await import(moduleName);
    assert.deepEqual(values(connect('app.db')).sort(), ['a', 'b', 'c', 'd']);
  },
};

await scenes[scene]();
