// litefs for node:sqlite. Loading this module starts nothing.
'use strict';

const { bind } = require('./binding');

// Node.js 22.5 to 22.12 has the module behind a flag, and cannot load extensions.
function driver() {
  const sqlite = process.getBuiltinModule?.('node:sqlite');
  if (sqlite && 'loadExtension' in sqlite.DatabaseSync.prototype) return sqlite.DatabaseSync;
  throw new Error(`litefs: node:sqlite needs Node.js 22.13 or newer, and this is ${process.version}; ` +
    "install better-sqlite3 and use 'litefs/better-sqlite3'");
}

const {
  LitefsError, addMember, address, backupSpans, backupSync, catchUp, connect, databases, diff, exportKept, exportTo,
  handOff, history, importFrom, keptCopies, lag, members, message, metrics, metricsText, position, primary, problems,
  promote, remove, removeKept, removeMember, restore, restoreKept, restoreTo, role, start, status, subscribe, sync,
  undelete, undo, uri, verify, verifyBackup, wait, waitForBackup, waitUntilReady,
} = bind((name, options) => new (driver())(name, options), { allowExtension: true });

// Spelled out, so that `import` finds the names.
module.exports = {
  LitefsError, addMember, address, backupSpans, backupSync, catchUp, connect, databases, diff, exportKept, exportTo,
  handOff, history, importFrom, keptCopies, lag, members, message, metrics, metricsText, position, primary, problems,
  promote, remove, removeKept, removeMember, restore, restoreKept, restoreTo, role, start, status, subscribe, sync,
  undelete, undo, uri, verify, verifyBackup, wait, waitForBackup, waitUntilReady,
};
