// What the commands of `litefs` do, as asynchronous functions. operations.d.ts describes them.
//
// Each runs on a thread of the extension, and answers through a socket. vfs/calls.h describes the protocol.
'use strict';

const net = require('node:net');

/** An operation has failed. */
class LitefsError extends Error {
  /** @param {import('./operations').ErrorCode} code @param {string} message */
  constructor(code, message) {
    super(`litefs: ${message}`);
    this.name = 'LitefsError';
    this.code = code;
  }
}

/** @param {string} text */
function labelsOf(text) {
  const unescaped = (/** @type {string} */ value) => value.replace(/\\(.)/g, (_, c) => (c === 'n' ? '\n' : c));
  return Object.fromEntries(Array.from(text.matchAll(/(\w+)="((?:\\.|[^"\\])*)"/g), (m) => [m[1], unescaped(m[2])]));
}

/** @type {Record<string, (value: any) => unknown>} */
const VALUES = {
  integer: BigInt,
  real: Number,
  text: (digits) => Buffer.from(digits, 'hex').toString(),
  blob: (digits) => Buffer.from(digits, 'hex'),
  time: (ms) => new Date(ms),
  json: JSON.parse,
  labels: labelsOf,
  row: Object.fromEntries,
};

/** Of the types in vfs/call_records.h. @param {any} value @returns {any} */
function typed(value) {
  if (value === null || typeof value !== 'object') return value;
  if (Array.isArray(value)) return value.map(typed);
  const { type, ...fields } = value;
  if (type in VALUES) return VALUES[type](typed(fields.value));
  const camelCase = (/** @type {string} */ name) => name.replace(/_(.)/g, (_, c) => c.toUpperCase());
  return Object.fromEntries(Object.entries(fields).map(([name, field]) => [camelCase(name), typed(field)]));
}

/** JSON would make null of NaN and of an invalid Date, and null means the default. @param {unknown} whole */
function toJson(whole) {
  return JSON.stringify(whole, /** @this {any} */ function checked(key, value) {
    const given = this[key];
    if ((typeof given === 'number' || given instanceof Date) && !Number.isFinite(Number(given))) {
      throw new TypeError(`litefs: ${key} is ${given}`);
    }
    return typeof value === 'bigint' ? Number(value) : value;
  });
}

/**
 * Yields the results on `socket`, and throws if the operation fails.
 * @param {net.Socket} socket @param {AbortSignal | undefined} signal
 */
async function* resultsOn(socket, signal) {
  let begun = '';
  for await (const chunk of socket.setEncoding('utf8')) {
    const lines = chunk.split('\n');
    lines[0] = begun + lines[0];
    begun = lines.pop();
    for (const line of lines) {
      const result = JSON.parse(line);
      if (result.type !== 'End') {
        yield typed(result);
      } else if (result.code === 'ok') {
        return;
      } else {
        if (result.code === 'cancelled') signal?.throwIfAborted();
        throw new LitefsError(result.code, typed(result.message));
      }
    }
  }
  throw new LitefsError('internal', 'the operation has ended without an answer');
}

/** @param {net.Socket} socket @param {AbortSignal | undefined} signal @param {() => void} cancel */
function onAbort(socket, signal, cancel) {
  signal?.addEventListener('abort', cancel);
  socket.once('close', () => signal?.removeEventListener('abort', cancel));
}

/**
 * @param {net.Socket} socket @param {AbortSignal | undefined} signal
 * @returns {Promise<import('./operations').Subscription>}
 */
async function subscriptionOn(socket, signal) {
  const results = resultsOn(socket, signal);
  let isClosed = false;
  function close() {
    isClosed = true;
    socket.destroy();
  }

  // Nothing after close(). That ends a wait too, and drops the results that have arrived.
  async function next() {
    try {
      const { value } = await results.next();
      if (!isClosed) return value;
    } catch (error) {
      if (!isClosed) throw error;
    }
    signal?.throwIfAborted();
  }

  async function* transactions() {
    try {
      let changes = [];
      for (let result; (result = await next());) {
        if ('changes' in result) {
          yield { ...result, changes };
          changes = [];
        } else {
          changes.push(result);
        }
      }
    } finally {
      close();
    }
  }

  onAbort(socket, signal, close);
  await next(); // no later commit can be missed
  // A generator's own disposal would wait for a pending next(), and skip `finally` before the first one.
  return Object.assign(transactions(), { close, [Symbol.asyncDispose]: async () => close() });
}

/**
 * @typedef {import('./operations').Wait} Wait
 * @param {(request: string) => number} begin returns the descriptor of the socket
 * @param {(ms: number) => number} checkedTimeout
 * @returns {typeof import('./operations')}
 */
function operationsOf(begin, checkedTimeout) {
  /** @param {string} op @param {Wait} wait @param {object} members */
  function open(op, { timeout, signal }, members) {
    signal?.throwIfAborted();
    const request = toJson({ op, timeout_ms: timeout === undefined ? null : checkedTimeout(timeout), ...members });
    return new net.Socket({ fd: begin(request), readable: true, writable: true });
  }

  // An abort only asks the operation to end, so the promise tells what has really happened.
  /** @param {string} op @param {Wait} wait @param {object} members @returns {Promise<any[]>} */
  async function all(op, wait = {}, members = {}) {
    const socket = open(op, wait, members);
    onAbort(socket, wait.signal, () => socket.end());
    return Array.fromAsync(resultsOn(socket, wait.signal));
  }

  /** @param {Parameters<typeof all>} request */
  const one = async (...request) => (await all(...request))[0];
  /** @param {string} name @param {import('./operations').Range} range */
  const rangeOf = (name, { since, until, tables } = {}) => ({ name, since, until, tables });

  return {
    LitefsError,
    status: (wait) => one('status', wait),
    problems: (wait) => all('problems', wait),
    metrics: (wait) => all('metrics', wait),
    metricsText: (wait) => one('metrics_text', wait),
    databases: () => all('databases'),
    address: () => one('address'),
    waitUntilReady: (wait) => one('wait_until_ready', wait),
    catchUp: (name, wait) => one('catch_up', wait, { name }),
    sync: (wait) => one('sync', wait),
    verify: (options) => all('verify', options, { name: options?.name }),
    promote: (wait) => one('promote', wait),
    handOff: (options) => one('hand_off', options, { successor: options?.successor }),
    members: (wait) => all('members', wait),
    addMember: (address, options) => one('add_member', options, { address, voter: Boolean(options?.voter ?? true) }),
    removeMember: (member, wait) => one('remove_member', wait, { member }),
    waitForBackup: (name, wait) => one('backup_sync', wait, { name }),
    backupSpans: (wait) => all('backup_spans', wait),
    verifyBackup: (options) => all('verify_backup', options, { name: options?.name, read_all: !!options?.readAll }),
    history: (name, options) => all('history', options, rangeOf(name, options)),
    diff: (name, options) => all('diff', options, rangeOf(name, options)),
    undo: (name, last, { first, tables, trial, skipConflicts, ...wait } = {}) =>
      one('undo', wait, { name, last, first, tables, trial: !!trial, skip_conflicts: !!skipConflicts }),
    restore: (name, at, wait) => one('restore', wait, { name, at }),
    restoreTo: (name, file, options) => one('restore_to', options, { name, file, at: options?.at }),
    importFrom: (name, file, wait) => one('import_from', wait, { name, file }),
    exportTo: (name, file, wait) => one('export_to', wait, { name, file }),
    remove: async (name, { force } = {}) => (await all('delete', {}, { name, force })).length > 0,
    undelete: (name, wait) => one('undelete', wait, { name }),
    keptCopies: (wait) => all('kept_copies', wait),
    exportKept: (id, file, wait) => one('export_kept', wait, { id, file }),
    restoreKept: (id, wait) => one('restore_kept', wait, { id }),
    removeKept: (id, wait) => one('remove_kept', wait, { id }),
    async subscribe(name, { tables, since, snapshot, allCommits, ...wait } = {}) {
      const members = { name, tables, since, snapshot: !!snapshot, all_commits: !!allCommits };
      return subscriptionOn(open('subscribe', wait, members), wait.signal);
    },
  };
}

module.exports = { operationsOf, toJson };
