// node npm_user.mjs MODULE SCENE [ARGUMENT]: a program that uses the installed package, and makes its own checks.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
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

const fails = (code, promise) => assert.rejects(promise, (error) => {
  assert.deepEqual([error instanceof litefs.LitefsError, error.code], [true, code], error.stack);
  return true;
});

// Starts the node without a file.
function open() {
  const db = litefs.connect('app.db', { config: {
    data: { dir: 'in-code' }, 'http.addr': '127.0.0.1:0', lease: { hostname: 'first', candidate: true },
    'changes.databases': ['app.db'], 'backup.url': `file://${process.cwd()}/store`,
  } });
  db.exec('PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY, x)');
  return db;
}

function commit(db, sql) {
  db.exec(sql);
  return litefs.position('app.db');
}

async function until(look) {
  for (;; await sleep(20)) {
    try {
      if (await look()) return;
    } catch (error) {
      if (!(error instanceof litefs.LitefsError)) throw error;
    }
  }
}

// `argument` has the addresses of the nodes a and b.
function startMember(name) {
  const [a, b] = argument.split(',');
  const own = name === 'a' ? a : b;
  const raft = { peers: [`http://${a}`], 'election-timeout': '1s' };
  const lease = { type: 'raft', hostname: name, 'advertise-url': `http://${own}`, raft };
  litefs.start({ 'data.dir': name, 'http.addr': own, lease });
}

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

  async node() {
    assert.throws(() => litefs.start({ data: { dir: 'data', dirr: 1 } }), /data.dirr/);
    const db = open();
    assert.throws(() => litefs.start(config), /is that of a configuration in code, not of/);
    assert.throws(() => db.prepare('SELECT litefs_control_call(?)').get('{"op":"status"}'), /only the packages/);
    await litefs.waitUntilReady({ timeout: FOR_EVER_MS });
    const [position, status] = [litefs.position('app.db'), await litefs.status()];
    assert.deepEqual([status.role, status.name, status.primaryUrl], ['primary', 'first', null]);
    assert.deepEqual([status.nodeId, await litefs.address()], [status.details.node_id, status.details.addr]);
    assert.deepEqual((await litefs.metrics()).find(({ name }) => name === 'litefs_db_txid'),
      { name: 'litefs_db_txid', labels: { db: 'app.db' }, value: parseInt(position, 16) });
    assert.match(await litefs.metricsText(), /# TYPE litefs_db_txid/);
    assert.deepEqual((await litefs.databases()).map(({ name, state }) => [name, state]), [['app.db', 'ready']]);
    assert.deepEqual([await litefs.sync(), await litefs.waitForBackup('app.db')], [undefined, undefined]);
    for (const found of await Promise.all([litefs.verify(), litefs.verifyBackup({ name: 'app.db', readAll: true })])) {
      assert.deepEqual(found.map((one) => [one.database, one.position]), [['app.db', position]]);
    }
    assert.ok((await litefs.backupSpans()).at(-1).lastTime instanceof Date);
    await fails('not_found', litefs.verify({ name: 'none.db' }));
    assert.deepEqual((await litefs.problems()).filter(({ isOutage }) => isOutage !== false), []);
  },

  async undo() {
    const db = open();
    await litefs.waitForBackup('app.db', { timeout: FOR_EVER_MS });
    const good = commit(db, "INSERT INTO t VALUES(1, 'a'), (2, 'b')");
    const mistake = commit(db, 'UPDATE t SET x = 0');
    const last = commit(db, "UPDATE t SET x = 'c' WHERE id = 2");
    const history = await litefs.history('app.db', { since: good, tables: ['t'] });
    assert.deepEqual(history.map((one) => [one.position, one.tables[0].updated]), [[mistake, 2], [last, 1]]);
    assert.deepEqual(await litefs.diff('app.db', { since: BigInt(parseInt(mistake, 16)), until: last }),
      [{ kind: 'updated', table: 't', rowid: 2, before: { id: 2, x: 0 }, after: { id: 2, x: 'c' }, sql: null }]);
    assert.equal((await litefs.undo('app.db', mistake, { trial: true })).conflicts[0].key, '2');
    await fails('diverged', litefs.undo('app.db', mistake));
    assert.equal((await litefs.undo('app.db', mistake, { skipConflicts: true })).reverted, 1);
    assert.deepEqual(values(db), ['a', 'c']);
    const { wayBack } = await litefs.restore('app.db', good);
    assert.deepEqual(values(db), ['a', 'b']);
    await litefs.restore('app.db', wayBack);
    await litefs.restoreTo('app.db', 'copy.db', { at: mistake });
    assert.deepEqual(values(new db.constructor('copy.db')), [0, 0]);
    await assert.rejects(litefs.restore('app.db', new Date('2200-01-01')), /future/);
    for (const at of [new Date(NaN), NaN]) await assert.rejects(litefs.restoreTo('app.db', 'b.db', { at }), TypeError);
    await fails('invalid', litefs.restore('app.db'));
    assert.deepEqual(values(db), ['a', 'c']);
  },

  async transfer() {
    const db = open();
    const first = commit(db, 'INSERT INTO t(x) VALUES(1)');
    assert.equal(await litefs.exportTo('app.db', 'copy.db'), first);
    db.exec('INSERT INTO t(x) VALUES(2)');
    assert.deepEqual([await litefs.importFrom('app.db', 'copy.db'), values(db)], [litefs.position('app.db'), [1]]);
    const [{ id }] = await litefs.keptCopies();
    await litefs.exportKept(id, 'kept.db');
    assert.deepEqual(values(new db.constructor('kept.db')), [1, 2]);
    await litefs.restoreKept(id);
    await litefs.removeKept(id);
    await fails('not_found', litefs.removeKept(id));
    db.close();
    assert.deepEqual([await litefs.remove('app.db'), await litefs.remove('app.db')], [true, false]);
    await litefs.undelete('app.db');
    assert.deepEqual(values(open()), [1, 2]);
  },

  // The process ends only if each subscription has.
  async subscription() {
    const db = open();
    const sent = [null, 2n ** 63n - 1n, 2 ** 53 - 1, 0.1, -Infinity, '\n\ufffdab', 'é'.repeat(200000),
      Buffer.of(0, 255)];
    const commits = await litefs.subscribe('app.db', { tables: ['t'], timeout: FOR_EVER_MS });
    db.exec('CREATE TABLE other(type)');
    db.prepare(`INSERT INTO t(x) VALUES${sent.map(() => '(?)')}`).run(...sent);
    const since = litefs.position('app.db');
    for await (const { position, changes } of commits) {
      assert.deepEqual([position, changes.map(({ after }) => after.x)], [since, sent]);
      break;
    }
    db.exec("INSERT INTO other VALUES('row')");
    const resumed = await litefs.subscribe('app.db', { since });
    assert.deepEqual((await resumed.next()).value.changes[0].after, { type: 'row' });
    const waiting = resumed.next();
    resumed.close();
    assert.equal((await waiting).done, true);
    const controller = new AbortController();
    const whole = await litefs.subscribe('app.db', { tables: ['other'], snapshot: true, signal: controller.signal });
    const { isSnapshot, changes } = (await whole.next()).value;
    assert.deepEqual([isSnapshot, changes.map(({ kind }) => kind)], [true, ['table_reset', 'inserted']]);
    controller.abort();
    await assert.rejects(whole.next(), { name: 'AbortError' });
    await fails('not_found', litefs.subscribe('other.db'));
    let pending;
    {
      await using unread = await litefs.subscribe('app.db'); // if it stayed open, the process would not end
      await using read = await litefs.subscribe('app.db');
      pending = read.next();
    }
    assert.equal((await pending).done, true);
  },

  async abort() {
    const db = open();
    await litefs.exportTo('app.db', 'copy.db');
    db.exec('INSERT INTO t(x) VALUES(1); BEGIN IMMEDIATE');
    const importing = (wait) => litefs.importFrom('app.db', 'copy.db', { timeout: FOR_EVER_MS, ...wait });
    await fails('timed_out', importing({ timeout: 0 }));
    await assert.rejects(importing({ signal: AbortSignal.abort() }), { name: 'AbortError' });
    await assert.rejects(importing({ signal: AbortSignal.timeout(100) }), { name: 'TimeoutError' });
    await assert.rejects(litefs.wait('app.db', 1000, FOR_EVER_MS, { signal: AbortSignal.timeout(10) }), /timeout/);
    assert.deepEqual(values(db), [1]);
    setTimeout(() => db.exec('ROLLBACK'), 100);
    await importing();
    assert.deepEqual(values(db), []);
  },

  async members() {
    const second = spawn(process.execPath, [process.argv[1], moduleName, 'member', argument],
      { stdio: ['pipe', 'inherit', 'inherit'] });
    const [address, b] = [argument.split(',')[1], async () => (await litefs.members()).find((one) => one.name === 'b')];
    startMember('a');
    await until(() => litefs.role() === 'primary');
    litefs.connect('app.db').exec('CREATE TABLE t(x)');
    await until(async () => !(await litefs.addMember(address, { voter: false })));
    await until(async () => (await b())?.isVoter === false);
    await until(async () => !(await litefs.addMember(address)));
    await until(async () => (await b()).isVoter);
    await until(() => litefs.role() === 'replica' || litefs.handOff({ successor: 'b' }));
    assert.equal(await litefs.catchUp('app.db', { timeout: FOR_EVER_MS }), litefs.position('app.db'));
    await until(() => litefs.role() === 'primary' || litefs.promote());
    await until(async () => !(await b()) || litefs.removeMember('b'));
    second.stdin.end();
  },

  async member() {
    startMember('b');
    await once(process.stdin.resume(), 'end');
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
