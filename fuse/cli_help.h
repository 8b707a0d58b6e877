// What `litefs help` shows. Some commands have their text beside them.
#pragma once

namespace litefs {

inline constexpr const char* kUsage =
    R"(litefs replicates SQLite databases: applications use plain SQLite files in a mounted
directory, and every committed transaction appears on the other nodes.

Usage:
  litefs mount     run a node: mount the directory and replicate until a signal
  litefs status    show what the running node of this machine does
  litefs lost      list, and export, what this node had alone before it was overwritten
  litefs import    make a SQLite file the content of a database
  litefs export    copy a database, as of one moment, to a SQLite file
  litefs delete    delete a database, here and on the replicas
  litefs migrate   bring in all databases of a LiteFS data directory, or write one
  litefs promote   make the replica of this machine the primary
  litefs handoff   make another node the primary in place of this machine's
  litefs cluster   show and change the nodes that elect the primary
  litefs version   print the version
  litefs help      show this, or with a command's name its flags

Every setting is in the file litefs.yml; 'litefs help mount' shows a first one.
)";

inline constexpr const char* kMountHelp =
    R"(Usage: litefs mount [-config FILE] [-no-expand-env] [-- COMMAND [ARG...]]

Runs a node in the foreground: mounts fuse.dir, replicates its databases, and ends
on SIGTERM or SIGINT, unmounting first. Log lines go to standard error.

  -config FILE      the configuration; without it the first of ./litefs.yml,
                    ~/litefs.yml and /etc/litefs.yml
  -no-expand-env    leave $NAME and ${NAME} in the configuration as they are
  -- COMMAND ...    run this once the databases are readable, in place of the
                    configuration's exec; litefs ends with its exit code

A first litefs.yml for the primary; on a replica candidate is false, and
advertise-url is the primary's on both:

  fuse:
    dir: /litefs                 # where applications open their databases
  data:
    dir: /var/lib/litefs         # where litefs keeps them
  lease:
    type: static
    candidate: true
    advertise-url: http://primary-host:20202
)";

inline constexpr const char* kLostHelp =
    R"(Usage: litefs lost [-config FILE | -data DIR] [--json]
       litefs lost export NAME ID FILE [-config FILE | -data DIR]

When a node's database has gone another way than its primary's, the node keeps the
state that it had before it takes the primary's. 'lost' lists those states; 'export'
writes one of them to a new SQLite database. The node may run or not.

  NAME           the database
  ID             the state, as listed
  FILE           the new database; it must not exist
  -config FILE   the node's configuration (searched for as in 'litefs mount')
  -data DIR      the node's data directory, in place of a configuration
  --json         JSON, for programs

Nothing is removed by itself: delete DATA/meta/NAME/lost/ID.* when you need it no more.
)";

inline constexpr const char* kImportHelp =
    R"(Usage: litefs import [-config FILE | -data DIR] [-wait DURATION] FILE NAME

Makes the SQLite database FILE the content of the database NAME, on the primary, as
one transaction that replicas get like any other. NAME is made, or replaced as a
whole; its journal mode stays, and a new one gets FILE's. FILE may be - for standard
input. It is checked first (PRAGMA integrity_check) and never changed; a -wal or
-journal beside it is taken into account.

Applications may have NAME open. In WAL, readers keep their snapshot and then see the
new content, and only a writer is waited for; in the other modes readers too. Where
the page size differs and NAME is in WAL, nobody else may have it open.

  -config FILE     the node's configuration (searched for as in 'litefs mount')
  -data DIR        the node's data directory, in place of a configuration
  -wait DURATION   how long to wait for applications that are in the way (30s)
)";

inline constexpr const char* kExportHelp =
    R"(Usage: litefs export [-config FILE | -data DIR] [--force] NAME FILE

Copies the database NAME to FILE, a plain SQLite file, in the state of one position,
which is printed (TXID/CHECKSUM). Runs on the primary and on replicas; applications
go on meanwhile. FILE may be - for standard output.

  -config FILE   the node's configuration (searched for as in 'litefs mount')
  -data DIR      the node's data directory, in place of a configuration
  --force        replace FILE if it exists
)";

inline constexpr const char* kDeleteHelp =
    R"(Usage: litefs delete [-config FILE | -data DIR] NAME

Deletes the database NAME, on the primary and so on every node. Nobody may have it
open: who has is named. It works for a database that is stopped, too.

  -config FILE   the node's configuration (searched for as in 'litefs mount')
  -data DIR      the node's data directory, in place of a configuration
)";

inline constexpr const char* kMigrateHelp =
    R"(Usage: litefs migrate [-config FILE | -data DIR] [-wait DURATION] FROM
       litefs migrate [-config FILE | -data DIR] --to-litefs TO

Brings in every database of FROM, the data directory of a LiteFS that does not run, as
LiteFS committed it last; or makes TO, a data directory for LiteFS, of the databases of
the running node. FROM is never changed. Each database is checked, and is in as a whole
or not at all. This can be run again: what is there already is left alone.

The node may run, on the primary, with a mount; where none runs, the next start takes
the databases up. Stop the applications before you change over.

  -config FILE     the node's configuration (searched for as in 'litefs mount')
  -data DIR        the node's data directory, in place of a configuration
  -wait DURATION   how long to wait for applications that are in the way (30s)
)";

inline constexpr const char* kVersionHelp = "Usage: litefs version\n\nPrints the version.\n";
inline constexpr const char* kHelpHelp = "Usage: litefs help [COMMAND]\n";

}  // namespace litefs
