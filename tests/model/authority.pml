/* Who may lead and whose data wins, for three nodes and one database.
 *
 * This models the four rules of lib/node/authority/decide.h and decide.cc, with the steps around them
 * (docs/internals/architecture.md section 10):
 *
 * 1. A disk that may have forgotten its promises offers data, but has no vote.
 * 2. A node leads only after it has fenced and read enough sources to find every confirmed write.
 * 3. The highest generation wins, then the latest synced epoch, then the position.
 * 4. Only force skips rule 2, and that begins a new generation.
 *
 * Any step may be delayed for ever, which covers partitions and frozen nodes. A crash needs no step either: the node
 * does nothing more in its term, and whatever it does next begins with end_term().
 *
 * The lease grants any epoch that its taker has not seen, also twice, and a holder never notices that its lease has
 * ended. The lease may come back empty. Only a change of the voters relies on it: the note takes them from the last
 * holder alone, and only if no higher epoch has been granted.
 *
 * Left out: liveness, the first start, stray writes, damaged pages, power cuts without durability.durable, and the
 * stamps by which the product notices many a SILENT_ROLLBACK.
 *
 * authority_test.py defines these macros:
 *
 * EPOCHS            the highest epoch, up to 5. The first has begun, so there is one election less
 * WRITES            up to 3
 * ONE_PRIMARY       check that no epoch has two primaries
 * NO_LOSS           check that no primary lacks a write that an earlier epoch of its generation has confirmed
 * BACKUP            the lease is in the bucket, and the backup confirms writes. Otherwise a quorum does
 * STANDBY           with BACKUP: all voters together confirm writes too. They are nodes 0 and 1 at first, and change
 * RESUMES           with STANDBY: node 0 may pledge, lose its power, and resume epoch 1 (lib/node/authority/outage.h)
 * FORCE             one promotion may be forced
 * WIPE              a set of nodes, as bits. One disk may be emptied, lose DATA/node, or become a copy of a peer's
 * ROLLBACK          such a set. One disk may be replaced by an earlier copy of itself
 * MOVES             such a set. Each disk may be copied to a new machine, which loses nothing but changes the id
 * SILENT_ROLLBACK   the node does not notice the ROLLBACK, and keeps its id
 * NOTE_GOES_BACK    an emptied lease takes new voters from a holder whose epoch is lower than an earlier holder's
 *
 * Macros that begin with BUG_ plant a mistake.
 */

#define NODES 3
#define NOBODY 7
#define BIT(i) (1 << (i))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* A log is a set of writes, with a bit for each. A write has fixed predecessors, so a subset is a prefix. */
#define HAS_ALL(log, part) (((part) & ~(log)) == 0)
#define TXID(log) (((log) & 1) + ((log) >> 1 & 1) + ((log) >> 2))
#define EPOCH_OF(log) written_in[((log) >= 4 -> 3 : ((log) >= 2 -> 2 : (log)))]
byte written_in[4] = 1; /* the epoch of each write; [0] is of what the database began with */
byte writes;

typedef Disk {
  byte seen = 1; /* the highest epoch that the node has promised or followed; a holder's own epoch */
  byte seen_of;  /* the id of that epoch's holder */
  byte synced = 1;
  byte log
}
Disk disk[NODES];

/* Machine i has the id i at first, and i + NODES after its disk has been replaced. These are sets of machines. */
byte renewed; /* have their second id */
byte derived; /* have got it on a copy of their own disk */
#define ID_IN(set, i) ((set) & BIT(i) -> (i) + NODES : (i))
#define ID(i) ID_IN(renewed, i)

#define REPLICA 0
#define UNREAD 1    /* holds the lease, and has not read the backup */
#define SURVEYING 2 /* collects promises and positions */
#define WON 3       /* has fetched, and feeds replicas */
#define PRIMARY 4   /* shows its state, and takes writes */

/* What a crash erases. */
typedef Term {
  byte role;
  byte voters; /* the machines whose second id is the voter */
  byte all_voters; /* as `all_voters` was when the node took the lease, or has set it since */
  byte heard;  /* ids: of those that have promised, and from WON on of those that have said that they are synced */
  bit has_stand_ins; /* which the note does not name yet */
  byte best_rank;
  byte best_at;
  byte began_with; /* with BACKUP: what the candidate has read there */
  byte acknowledged[2 * NODES] /* a log for each id */
}
Term term[NODES];
#define VOTER(i) ID_IN(term[n].voters, i)
#define COUNT(ids) (((ids) >> VOTER(0) & 1) + ((ids) >> VOTER(1) & 1) + ((ids) >> VOTER(2) & 1))
#define ACKED(i) (VOTER(i) == ID(n) -> disk[n].log : term[n].acknowledged[VOTER(i)])
#define ON_MAJORITY (ACKED(0) & ACKED(1) | ACKED(0) & ACKED(2) | ACKED(1) & ACKED(2))

byte holder = NOBODY; /* the machine that may store the note */
byte granted;         /* the highest epoch, where the voters can change */
byte note;            /* the voters, as in Term */

byte all_voters = (STANDBY -> 3 : 0); /* the ids that can confirm in the backup's place; none, or at least two */
byte pledge;                          /* all_voters, as node 0 has them on its disk; 0: it has no pledge */
#define IS_FIRST_PRIMARY (RESUMES && n == 0 && disk[0].seen == 1)
#define COUNTS_REPLICAS (!BACKUP || STANDBY)

byte backup_log;
byte sealed_epoch = 1;
byte sealed_by;

byte forced_epoch; /* begins the second generation; 0: there is none */
#define GENERATION(epoch) (forced_epoch != 0 && (epoch) >= forced_epoch)

/* Rule 3. As in the product, the synced epoch counts only where voters confirm commits. */
#define NEEDS_SYNCED (COUNTS_REPLICAS || FORCE) /* otherwise it is left out, to save states */
#define LATEST(i) MAX(disk[i].synced, EPOCH_OF(disk[i].log))
#if !COUNTS_REPLICAS || BUG_IGNORES_SYNCED
#define SYNCED(i) 1
#else
#define SYNCED(i) (BACKUP && term[n].all_voters == 0 -> 1 : LATEST(i))
#endif
#define POSITION(i) ((EPOCH_OF(disk[i].log) - 1) * 4 + TXID(disk[i].log))
#define RANK(i) (GENERATION(LATEST(i)) * 100 + (SYNCED(i) - 1) * 20 + POSITION(i))

/* ---- the two properties ---- */

byte led = BIT(1);         /* the epochs that have been won */
byte confirmed_in[WRITES]; /* the lowest epoch that has confirmed the write, or shown it as confirmed */
byte missed_in[WRITES];    /* the highest epoch whose primary has begun without it */
byte to_confirm;           /* a log; 0 between steps */
byte k;                    /* a loop's index; 0 between steps */

inline check_no_loss() {
  for (k : 0 .. WRITES - 1) {
    assert(!NO_LOSS || confirmed_in[k] == 0 || missed_in[k] <= confirmed_in[k] ||
           GENERATION(missed_in[k]) != GENERATION(confirmed_in[k]))
  }
  k = 0
}

inline confirm() {
  for (k : 0 .. WRITES - 1) {
    if
    :: to_confirm & BIT(k) && (confirmed_in[k] == 0 || confirmed_in[k] > disk[n].seen) ->
       printf("  write %d is confirmed\n", k + 1);
       confirmed_in[k] = disk[n].seen
    :: else
    fi
  }
  to_confirm = 0;
  check_no_loss()
}

inline note_winner() {
  assert(!ONE_PRIMARY || !(led & BIT(disk[n].seen)));
  led = led | BIT(disk[n].seen)
}

inline take_writes() {
  printf("  node %d is the primary\n", n);
  term[n].role = PRIMARY;
  for (k : 0 .. WRITES - 1) {
    missed_in[k] = (disk[n].log & BIT(k) -> missed_in[k] : MAX(missed_in[k], disk[n].seen))
  }
  check_no_loss()
}

/* ---- the election: lib/node/failover/candidacy.cc and lib/node/authority/claims.cc ---- */

inline end_term(i) {
  term[i].role = REPLICA;
  term[i].voters = 0;
  term[i].all_voters = 0;
  term[i].heard = 0;
  term[i].has_stand_ins = 0;
  term[i].best_rank = 0;
  term[i].best_at = 0;
  term[i].began_with = 0;
  for (k : 0 .. 2 * NODES - 1) { term[i].acknowledged[k] = 0 }
  k = 0;
  holder = (holder == i -> NOBODY : holder)
}

inline raise_epoch(i, to) {
  if
  :: disk[i].seen < to -> disk[i].seen = to; disk[i].seen_of = ID(n)
  :: else
  fi
}

#define MAY_TAKE(epoch) (epoch > disk[n].seen && epoch <= EPOCHS && epoch != forced_epoch && \
                         (!BACKUP || BUG_SKIPS_SEAL || epoch > sealed_epoch))
#define CHANGES_VOTERS (!BACKUP && (WIPE || ROLLBACK || MOVES))

/* lib/backup/write/run.cc. A candidate whose seal is refused gives up, so MAY_TAKE leaves it out. */
inline seal() {
  printf("node %d seals the backup in epoch %d\n", n, disk[n].seen);
  sealed_epoch = disk[n].seen;
  sealed_by = ID(n)
}

inline take_lease(epoch) {
  printf("node %d takes the lease in epoch %d\n", n, epoch);
  end_term(n);
  raise_epoch(n, epoch);
  holder = (CHANGES_VOTERS && epoch >= granted -> n : NOBODY);
  granted = (CHANGES_VOTERS && !NOTE_GOES_BACK -> MAX(granted, epoch) : 0);
  term[n].voters = note;
  term[n].all_voters = all_voters;
  term[n].role = (BACKUP -> UNREAD : SURVEYING);
  term[n].heard = BIT(ID(n));
  term[n].best_at = n;
  term[n].best_rank = RANK(n);
  if
  :: BACKUP && !BUG_SKIPS_SEAL -> seal()
  :: else
  fi
}

/* The epoch of a new generation is taken from the clock, so it is above all that have begun. */
#define MAY_FORCE(epoch) (FORCE && forced_epoch == 0 && MAY_TAKE(epoch) && led >> epoch == 0 && \
                          epoch > MAX(disk[(n + 1) % NODES].seen, disk[(n + 2) % NODES].seen))
#define IS_FORCED (disk[n].seen == forced_epoch)

inline force(epoch) {
  printf("the operator forces a promotion: ");
  forced_epoch = epoch;
  take_lease(epoch)
}

#define HAS_PROMISED(m) (disk[m].seen == disk[n].seen && disk[m].seen_of == ID(n))
#define MAY_PROMISE(m) (term[n].role == SURVEYING && !(term[n].heard & BIT(ID(m))) && \
                        (disk[m].seen < disk[n].seen || HAS_PROMISED(m) || \
                         BUG_PROMISES_TWICE && disk[m].seen == disk[n].seen))

inline promise(m) {
  printf("node %d promises epoch %d to node %d\n", m, disk[n].seen, n);
  end_term(m);
  disk[m].seen = disk[n].seen;
  disk[m].seen_of = ID(n);
  term[n].heard = term[n].heard | BIT(ID(m));
  if
  :: RANK(m) > term[n].best_rank -> term[n].best_rank = RANK(m); term[n].best_at = m
  :: else
  fi
}

/* Rule 2. A sealed backup is enough, with one of any voters that confirm in its place. */
#define HAS_ONE_OF_ALL (term[n].all_voters == 0 || term[n].all_voters & term[n].heard || BUG_SKIPS_VOTER)
#define HAS_ENOUGH ((BACKUP -> HAS_ONE_OF_ALL : COUNT(term[n].heard) >= 2) || IS_FORCED || BUG_SKIPS_MAJORITY)
/* With etcd and Consul, whose content can go back, the candidate writes to the lease once it has the promises. */
#define CONFIRMS_LEASE (!NOTE_GOES_BACK || holder == n || BUG_TRUSTS_OLD_LEASE)
#define CAN_FETCH (term[n].role == SURVEYING && HAS_PROMISED(term[n].best_at) && \
                   RANK(term[n].best_at) == term[n].best_rank && CONFIRMS_LEASE)

/* Whether this node's log leads on from the backup's. The product asks the database's history. */
#define IS_AHEAD_OF(stored) (HAS_ALL(disk[n].log, stored) || \
                             BUG_EPOCH_OUTRANKS_BACKUP && EPOCH_OF(disk[n].log) > EPOCH_OF(stored))

inline win() {
  printf("node %d wins epoch %d, with the log %d of node %d\n", n, disk[n].seen, disk[term[n].best_at].log,
         term[n].best_at);
  disk[n].log = disk[term[n].best_at].log;
  disk[n].log = (!BACKUP || IS_AHEAD_OF(term[n].began_with) -> disk[n].log : term[n].began_with);
  disk[n].synced = (NEEDS_SYNCED -> disk[n].seen : 1);
  term[n].role = WON;
  term[n].heard = (COUNTS_REPLICAS -> BIT(ID(n)) : 0);
  term[n].best_rank = 0;
  term[n].best_at = 0;
  term[n].began_with = (COUNTS_REPLICAS -> disk[n].log : 0);
  note_winner();
  if
  :: BACKUP || IS_FORCED -> take_writes()
  :: else
  fi
}

/* Rule 1's exception (lib/node/authority/lineage.h): every voter answers, itself or by a copy of its disk. */
#define ANSWERS(i) (term[n].heard & (BIT(VOTER(i)) | (derived & BIT(i)) << NODES))
#define MAY_STAND_IN (CAN_FETCH && !HAS_ENOUGH && ANSWERS(0) && ANSWERS(1) && ANSWERS(2) && holder == n)

inline take_stand_ins() {
  printf("copies stand in for their originals: ");
  term[n].voters = term[n].voters | derived & term[n].heard >> NODES;
  note = (BUG_NOTES_STAND_INS_EARLY -> term[n].voters : note);
  term[n].has_stand_ins = !BUG_NOTES_STAND_INS_EARLY;
  win()
}

/* An emptied node that gets an emptied lease cannot tell who is missing, so it must leave the lease to a peer. */
#define LACKS_ROSTER (BUG_LEADS_WITHOUT_ROSTER && emptied == n && CAN_FETCH && term[n].heard != BIT(ID(n)))
byte emptied = NOBODY;

/* ---- the backup: lib/backup/lease/database_catch_up.cc ---- */

#define OWNS_BACKUP (sealed_epoch == disk[n].seen && sealed_by == ID(n))
#define MAY_READ_BACKUP (term[n].role == UNREAD)

inline read_backup(found) {
  printf("node %d finds the log %d in the backup\n", n, found);
  disk[n].log = (IS_AHEAD_OF(found) -> disk[n].log : found);
  term[n].began_with = found;
  term[n].role = SURVEYING;
  term[n].best_rank = RANK(n)
}

/* The output gate confirms all that the primary has, also what it has inherited. */
inline upload() {
  printf("node %d uploads the log %d\n", n, disk[n].log);
  backup_log = disk[n].log;
  to_confirm = backup_log;
  confirm()
}

/* ---- replication: lib/node/primary, lib/node/replica and lib/node/failover/role_machine.cc ---- */

#define HAS_MAJORITY (COUNT(term[n].heard) >= 2 && !term[n].has_stand_ins)

#define VOUCHED_BY(id) (id == ID(n) -> disk[n].log : \
                        (term[n].heard & BIT(id) -> term[n].acknowledged[id] | term[n].began_with : 0))

/* A forced primary shows its state at once. That confirms nothing before a majority has it. */
inline confirm_by_quorum() {
#if !BACKUP
  if
  :: term[n].has_stand_ins && COUNT(term[n].heard) >= 2 && holder == n ->
     printf("  the note names the stand-ins\n");
     note = term[n].voters;
     term[n].has_stand_ins = 0
  :: else
  fi;
  if
  :: term[n].role == WON && HAS_MAJORITY -> take_writes()
  :: else
  fi;
  to_confirm = ON_MAJORITY;
  if
  :: HAS_MAJORITY || to_confirm & ~term[n].began_with -> to_confirm = to_confirm | term[n].began_with
  :: else -> to_confirm = 0
  fi;
  confirm()
#else
  to_confirm = (term[n].all_voters -> disk[n].log : 0);
  for (k : 0 .. 2 * NODES - 1) { to_confirm = to_confirm & (term[n].all_voters & BIT(k) -> VOUCHED_BY(k) : 7) }
  confirm()
#endif
}

inline acknowledge(m) {
  term[n].acknowledged[ID(m)] = (COUNTS_REPLICAS -> disk[m].log & ~term[n].began_with : 0);
  confirm_by_quorum()
}

inline write() {
  writes++;
  written_in[writes] = disk[n].seen;
  disk[n].log = disk[n].log | BIT(writes - 1);
  printf("node %d makes write %d, and has the log %d\n", n, writes, disk[n].log)
}

#define FEEDS(m) (term[n].role >= WON && disk[m].seen <= disk[n].seen)
#define LACKED(m) (disk[n].log & ~disk[m].log)

/* The next record, or a copy if the replica has diverged. */
inline replicate(m) {
  end_term(m);
  raise_epoch(m, disk[n].seen);
  disk[m].log = (HAS_ALL(disk[n].log, disk[m].log) -> disk[m].log | LACKED(m) & -LACKED(m) : disk[n].log);
  printf("node %d follows node %d, and has the log %d\n", m, n, disk[m].log);
  acknowledge(m)
}

#define MAY_SYNC(m) (NEEDS_SYNCED && FEEDS(m) && HAS_ALL(disk[n].log, disk[m].log) && \
                     HAS_ALL(disk[m].log, (COUNTS_REPLICAS -> term[n].began_with : disk[n].log)) && \
                     !(term[n].heard & BIT(ID(m))))

inline say_synced(m) {
  printf("node %d stores that it is synced with node %d in epoch %d\n", m, n, disk[n].seen);
  end_term(m);
  raise_epoch(m, disk[n].seen);
  disk[m].synced = disk[n].seen;
  term[n].heard = (COUNTS_REPLICAS -> term[n].heard | BIT(ID(m)) : 0);
  acknowledge(m)
}

/* Rule 1 (lib/node/failover/roster_keeper.cc): a new id becomes a voter when it is synced, and a majority of the new
 * voters has everything. The product lets commits go on meanwhile, with both majorities. Here they come afterwards. */
#define UP_TO_DATE(id) (id == ID(n) || term[n].heard & BIT(id) && \
                        HAS_ALL(term[n].acknowledged[id] | term[n].began_with, disk[n].log))
#define NEXT_HAS_ALL(m, i) UP_TO_DATE(ID_IN(term[n].voters | BIT(m), i))
#define MAY_ADMIT(m) (term[n].role >= WON && holder == n && !term[n].has_stand_ins && \
                      renewed & ~term[n].voters & BIT(m) && \
                      term[n].heard & BIT(ID(m)) && NEXT_HAS_ALL(m, 0) + NEXT_HAS_ALL(m, 1) + NEXT_HAS_ALL(m, 2) >= 2)

inline admit(m) {
  printf("node %d makes the new id of node %d a voter\n", n, m);
  term[n].voters = term[n].voters | BIT(m);
  note = term[n].voters;
  confirm_by_quorum()
}

/* The same for STANDBY. The voters become the primary and node m, or the primary alone if that is m. */
#define PAIR_WITH(m) (m == n -> 0 : BIT(ID(n)) | BIT(ID(m)))
#define MAY_PAIR(m) (STANDBY && term[n].role == PRIMARY && OWNS_BACKUP && all_voters != PAIR_WITH(m) && \
                     (!IS_FIRST_PRIMARY || pledge == 0 || BUG_BREAKS_PLEDGE) && \
                     (backup_log == disk[n].log || m != n && VOUCHED_BY(ID(m)) == disk[n].log || BUG_DROPS_VOTER_EARLY))

inline pair_with(m) {
  printf("node %d makes itself and node %d the voters\n", n, m);
  all_voters = PAIR_WITH(m);
  term[n].all_voters = all_voters;
  confirm_by_quorum()
}

/* ---- an outage of the store: lib/node/failover/store_outage.cc ---- */

/* A write is synced before it is confirmed, or uploaded. */
inline lose_power() {
  end_term(n);
  for (k : 0 .. WRITES - 1) { disk[n].log = (confirmed_in[k] == 0 -> disk[n].log & ~BIT(k) : disk[n].log) }
  k = 0;
  printf("node %d loses its power, and is left with the log %d\n", n, disk[n].log)
}

#define AGREES(m) ((!(pledge & BIT(m)) || disk[m].seen == 1) && \
                   (HAS_ALL(disk[n].log, disk[m].log) || BUG_RESUMES_BEHIND))
#define MAY_RESUME (IS_FIRST_PRIMARY && pledge != 0 && AGREES(1) && AGREES(2))

inline resume() {
  printf("node %d resumes its epoch\n", n);
  end_term(n);
  term[n].role = PRIMARY;
  term[n].heard = BIT(ID(n));
  term[n].all_voters = pledge;
  term[n].began_with = disk[n].log
}

/* ---- disks ---- */

bit has_lost_disk;
Disk copy;
byte copy_of = NOBODY;
#define MAY_LOSE_DISK (!has_lost_disk && !(renewed & BIT(n)))

#define COPY_DISK(to, from) \
  to.seen = from.seen; to.seen_of = from.seen_of; to.synced = from.synced; to.log = from.log

inline replace_disk(keeps_id, is_own_copy) {
  end_term(n);
  renewed = (keeps_id -> renewed : renewed | BIT(n));
  derived = (is_own_copy && !(keeps_id) -> derived | BIT(n) : derived)
}

inline forget(kept_log) {
  printf("node %d loses DATA/node, and is left with the log %d\n", n, kept_log);
  has_lost_disk = true;
  emptied = (BUG_LEADS_WITHOUT_ROSTER && kept_log == 0 -> n : NOBODY);
  disk[n].seen = 0;
  disk[n].seen_of = NOBODY;
  disk[n].synced = 0;
  disk[n].log = kept_log;
  replace_disk(BUG_WIPED_DISK_VOTES, false)
}

inline clone(m) {
  printf("node %d gets a copy of the disk of node %d\n", n, m);
  has_lost_disk = true;
  COPY_DISK(disk[n], disk[m]);
  replace_disk(false, false)
}

inline roll_back() {
  printf("the disk of node %d is rolled back\n", n);
  has_lost_disk = true;
  COPY_DISK(disk[n], copy);
  copy.seen = 0;
  copy.seen_of = 0;
  copy.synced = 0;
  copy.log = 0;
  copy_of = NOBODY;
  replace_disk(SILENT_ROLLBACK, true)
}

/* ---- what a node can do next ---- */

#define WITH_EPOCH(epoch) \
  :: d_step { MAY_TAKE(epoch) -> take_lease(epoch) } \
  :: d_step { MAY_FORCE(epoch) -> force(epoch) }

#define WITH_PEER(m) \
  :: d_step { MAY_PROMISE(m) -> promise(m) } \
  :: d_step { FEEDS(m) && disk[m].log != disk[n].log -> replicate(m) } \
  :: d_step { MAY_SYNC(m) -> say_synced(m) } \
  :: d_step { CHANGES_VOTERS && MAY_ADMIT(m) -> admit(m) } \
  :: d_step { MAY_PAIR(m) -> pair_with(m) } \
  :: d_step { WIPE & BIT(n) && MAY_LOSE_DISK -> clone(m) }

proctype node(byte n; byte left; byte right) {
end:
  do
  WITH_EPOCH(2)
  WITH_EPOCH(3)
  WITH_EPOCH(4)
  WITH_EPOCH(5)
  WITH_PEER(left)
  WITH_PEER(right)
  :: d_step { BUG_SKIPS_SEAL && term[n].role == PRIMARY && sealed_epoch < disk[n].seen -> seal() }
  :: d_step { MAY_READ_BACKUP -> read_backup(backup_log) }
  :: d_step { MAY_READ_BACKUP && (IS_FORCED || BUG_UNKNOWN_IS_EMPTY) -> printf("the store fails: "); read_backup(0) }
  :: d_step { CAN_FETCH && HAS_ENOUGH -> win() }
  :: d_step { MAY_STAND_IN -> take_stand_ins() }
  :: d_step { LACKS_ROSTER -> printf("the lease has come back empty: "); win() }
  :: d_step { CHANGES_VOTERS && MAY_ADMIT(n) -> admit(n) }
  :: d_step { MAY_PAIR(n) -> pair_with(n) }
  :: d_step { term[n].role == PRIMARY && writes < WRITES -> write() }
  :: d_step { BACKUP && term[n].role == PRIMARY && OWNS_BACKUP -> upload() }
  :: d_step { IS_FIRST_PRIMARY && term[n].role == PRIMARY -> pledge = (pledge == 0 -> term[n].all_voters : 0) }
  :: d_step { IS_FIRST_PRIMARY && pledge != 0 -> lose_power() }
  :: d_step { MAY_RESUME -> resume() }
  /* Candidates then go by their own copies of the roster, which may be old. */
  :: d_step { note & BIT(n) -> printf("the lease comes back empty\n"); note = note & ~BIT(n); holder = NOBODY }
  :: d_step { WIPE & BIT(n) && MAY_LOSE_DISK -> forget(0) }
  :: d_step { WIPE & BIT(n) && MAY_LOSE_DISK -> forget(disk[n].log) }
  :: d_step { ROLLBACK & BIT(n) && MAY_LOSE_DISK && copy_of == NOBODY ->
              printf("the disk of node %d is copied\n", n); copy_of = n; COPY_DISK(copy, disk[n]) }
  :: d_step { copy_of == n && MAY_LOSE_DISK -> roll_back() }
  :: d_step { MOVES & ~renewed & BIT(n) -> printf("node %d moves to a new machine\n", n); replace_disk(false, true) }
  od
}

/* Node 0 is the primary of epoch 1, and all are synced with it. */
init {
  atomic {
    term[0].role = PRIMARY;
    term[0].heard = (COUNTS_REPLICAS -> BIT(0) | BIT(1) | BIT(2) : 0);
    term[0].all_voters = all_voters;
    holder = (CHANGES_VOTERS -> 0 : NOBODY);
    run node(0, 1, 2);
    run node(1, 2, 0);
    run node(2, 0, 1)
  }
}
