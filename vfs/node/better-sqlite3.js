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

const { backupSync, connect, lag, message, position, primary, role, start, uri, wait } = bind(open, {});

// Spelled out, so that `import` finds the names.
module.exports = { backupSync, connect, lag, message, position, primary, role, start, uri, wait };
