// litefs for better-sqlite3. Loading this module starts nothing.
'use strict';

const Database = require('better-sqlite3');
const { bind } = require('./binding');

/** @param {string} name @param {Database.Options} options */
function open(name, options) {
  // Another copy of the addon has a SQLite without the VFS, which would create a plain file of that name.
  if (options.nativeBinding) throw new TypeError("litefs: the option 'nativeBinding' is not supported");
  return new Database(name, options);
}

const {
  LitefsError, addMember, address, backupSpans, backupSync, catchUp, connect, databases, diff, exportKept, exportTo,
  handOff, history, importFrom, keptCopies, lag, members, message, metrics, metricsText, position, primary, problems,
  promote, remove, removeKept, removeMember, restore, restoreKept, restoreTo, role, start, status, subscribe, sync,
  undelete, undo, uri, verify, verifyBackup, wait, waitForBackup, waitUntilReady,
} = bind(open, {});

// Spelled out, so that `import` finds the names.
module.exports = {
  LitefsError, addMember, address, backupSpans, backupSync, catchUp, connect, databases, diff, exportKept, exportTo,
  handOff, history, importFrom, keptCopies, lag, members, message, metrics, metricsText, position, primary, problems,
  promote, remove, removeKept, removeMember, restore, restoreKept, restoreTo, role, start, status, subscribe, sync,
  undelete, undo, uri, verify, verifyBackup, wait, waitForBackup, waitUntilReady,
};
