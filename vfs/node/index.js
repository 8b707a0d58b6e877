// litefs for node:sqlite. Loading this module starts nothing.
'use strict';

const { DatabaseSync } = require('node:sqlite');
const { bind } = require('./binding');

const {
  LitefsError, addMember, address, backupSpans, backupSync, catchUp, connect, databases, diff, exportKept, exportTo,
  handOff, history, importFrom, keptCopies, lag, members, message, metrics, metricsText, position, primary, problems,
  promote, remove, removeKept, removeMember, restore, restoreKept, restoreTo, role, start, status, subscribe, sync,
  undelete, undo, uri, verify, verifyBackup, wait, waitForBackup, waitUntilReady,
} = bind((name, options) => new DatabaseSync(name, options), { allowExtension: true });

// Spelled out, so that `import` finds the names.
module.exports = {
  LitefsError, addMember, address, backupSpans, backupSync, catchUp, connect, databases, diff, exportKept, exportTo,
  handOff, history, importFrom, keptCopies, lag, members, message, metrics, metricsText, position, primary, problems,
  promote, remove, removeKept, removeMember, restore, restoreKept, restoreTo, role, start, status, subscribe, sync,
  undelete, undo, uri, verify, verifyBackup, wait, waitForBackup, waitUntilReady,
};
