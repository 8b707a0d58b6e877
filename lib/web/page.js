// Fills page.html from /overview and /changes, which are asked once a second, and from /events
// (docs/operate/monitoring.md).
//
// What a node says reaches the document as text only. Elements are kept from one answer to the next, so that focus and
// selection stay. A page that is hidden or paused asks nothing, nor does one that waits for a token.

const POLL_MS = 1000;
const ANSWER_MAX_MS = 5000;
const GRAPH_SPANS_MS = [30e3, 60e3, 120e3, 300e3];
const LAG_WARNING_MS = 5000;
const BACKUP_LAG_WARNING_MS = 5 * 60e3;
const BACKUP_GAP_WARNING_MS = 86400e3;
const EXIT_WARNING_MS = 3600e3;
const BEHIND_WARNING = 1000;
const ROWS = 15;
const EVENTS_MAX = 100;
const NODES_MAX = 60;
const WRITTEN_MAX = 6;
const TABLES_MAX = 12;
const STREAM_BYTES_PER_POLL_MAX = 64 * 1024;
const CERTIFICATE_WARNING_MS = 14 * 86400e3;
const TLS_WORDS = {off: "no TLS", secret: "TLS with a secret", certificates: "TLS with certificates"};

const view = {filter: "", sort: "state", offset: 0};
let overview = null;    // the last answer
let answeredAt = 0;
let failure = "";       // why the last request has got no answer
let isPaused = false;
let isLocked = false;   // the node has refused the page, which waits for a token
let token = "";
let nodes = new Map();  // by id; also those that have gone since the page was opened
let samples = [];       // for the graphs, the oldest first
let counted = null;     // the answer that the next sample is counted from; null: the graphs have a gap
let events = [];        // the newest first, as `written`
let written = [];

// ---- words ----

const number = value => value.toLocaleString("en", {maximumFractionDigits: value < 10 ? 1 : 0});
const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
const transactions = value => `${number(value)} tx`;
const clock = ms => new Date(ms).toLocaleTimeString("en-GB");
const moment = time => new Date(time).toLocaleString("en-GB", {dateStyle: "medium", timeStyle: "medium"});
const facts = (...all) => all.filter(Boolean).join(" · ");
const shortHex = hex => hex.replace(/^0{1,10}/, "");
// In the node's JSON, a byte of a name that is not UTF-8 is U+FFFD and two hex digits.
const inUrl = name => encodeURIComponent(name).replace(/%EF%BF%BD([0-9a-f]{2})/g, "%$1");

function inUnits(value, units) {
  const [unit, factor] = Object.entries(units).findLast(([, each], i) => i === 0 || value >= each);
  return `${number(value / factor)} ${unit}`;
}
const size = bytes => inUnits(bytes, {B: 1, KB: 2 ** 10, MB: 2 ** 20, GB: 2 ** 30, TB: 2 ** 40});
const duration = ms => ms ? inUnits(ms, {"µs": 1e-3, ms: 1, s: 1e3, min: 60e3, h: 3600e3, d: 86400e3}) : "0 ms";

// ---- elements ----

const $ = id => document.getElementById(id);

// `content` is a text, or {text, ...attributes}. An attribute that is null is removed.
function set(element, content) {
  const {text, ...attributes} = typeof content === "string" ? {text: content} : content;
  if (text !== undefined && element.textContent !== text) element.textContent = text;
  for (const [name, value] of Object.entries(attributes)) {
    if (value === null) element.removeAttribute(name);
    else element.setAttribute(name, value);
  }
}

const toned = (tone, text) => ({text, "data-tone": tone});
const badge = role => toned({primary: "good", replica: "", down: "bad"}[role] ?? "warn", role.replace("-", " "));

// Gives `list` a copy of the template for each item. An item has a content for each data-part, and for `self`.
function setList(list, template, items) {
  while (list.children.length > items.length) list.lastElementChild.remove();
  items.forEach((item, i) => {
    const element = list.children[i] ?? list.appendChild($(template).content.firstElementChild.cloneNode(true));
    for (const [part, content] of Object.entries(item)) {
      set(part === "self" ? element : element.querySelector(`[data-part=${part}]`), content);
    }
  });
}

// ---- the cluster ----

// Empty where the node reaches none.
const primaryOf = answer =>
  answer.role === "primary" ? answer.hostname : answer.primary?.connected ? answer.primary.hostname : "";

// The timeline's events that last, which `litefs status` lists as problems.
const problemsOf = ({timeline}, kind) => timeline.filter(event => event.lasts && (!kind || event.kind === kind));
const ownProblem = (answer, kind) => problemsOf(answer, kind).find(event => event.node_id === answer.node_id);

function ownState({role, primary, lag_ms}) {
  if (role === "primary") return toned("good", "Holds the lease");
  if (role !== "replica") return toned("warn", "Takes no writes now");
  if (!primary?.connected) return toned("warn", "Looks for a primary");
  if (lag_ms === null) return toned("warn", "Catching up");
  return lag_ms < LAG_WARNING_MS ? toned("good", "Follows the primary") : toned("warn", `${duration(lag_ms)} behind`);
}

function peerState({detail, behind_txids}) {
  if (detail) return toned("warn", detail);
  if (behind_txids === 0) return toned("good", "Up to date");
  return toned(behind_txids < BEHIND_WARNING ? "good" : "warn", `${count(behind_txids, "transaction")} behind`);
}

const placeState = ({problem, lag_ms}) =>
  problem ? toned("warn", problem) : ownState({role: "replica", primary: {connected: true}, lag_ms});

function routeOf({source_id, round_trip_ms, lag_ms}, places) {
  const source = places.find(place => place.node_id === source_id);
  return !source ? "" : facts(`from ${source.hostname}`, round_trip_ms !== null && `round trip ${duration(round_trip_ms)}`,
                              lag_ms !== null && `lag ${lag_ms ? duration(lag_ms) : "< 1 s"}`);
}

// The roster keeps a dead node in sync until a commit passes it by, so the problems have the last word.
function markDead(found, answer) {
  const named = name => [...found.values()].find(node => node.name === name);
  // That problem names the last primary, and the URLs of the voters that are missing.
  const missing = ownProblem(answer, "no-primary")?.what.split(/[:,;]? /) ?? [];
  for (const node of found.values()) {
    const wasPrimary = missing.some((word, i) => word === node.name && missing[i - 1] === "was");
    if (!node.isSelf && (wasPrimary || missing.includes(node.url))) node.state = toned("bad", "Not reached");
  }
  for (const {what} of problemsOf(answer, "node-away")) {
    const [name] = what.split(" ");
    // A read replica lists no members. With a static lease the node has a card already, perhaps under its URL.
    if (!named(name) && answer.lease.type !== "static") found.set(name, {name});
    const node = named(name);
    if (node && node.isDown !== false) Object.assign(node, {role: "down", state: toned("bad", what), route: ""});
  }
}

// A primary knows which replicas are connected. A replica knows what the lease and the others say.
function nodesOf(answer) {
  const found = new Map();
  const add = (id, node) => found.set(id, {role: "replica", ...found.get(id), ...node});
  const isPrimary = answer.role === "primary";
  const down = {state: toned("bad", "Not connected"), isDown: true};
  for (const {node_id, hostname, url, voter, in_sync} of answer.lease.members) {
    const hearsay = !primaryOf(answer) ? {role: "", state: toned("", "Not known here")}
                  : {state: in_sync ? toned("good", "In sync") : toned("warn", "Behind, away or filtered")};
    add(hostname ? node_id : url, {name: hostname || url, url, voter, ...isPrimary ? down : hearsay});
  }
  for (const {node_id, hostname, url, is_read_replica, ...peer} of answer.peers) {
    add(node_id, {name: hostname, url, state: peerState(peer), isDown: false, isReader: is_read_replica});
  }
  if (answer.primary) {
    const {hostname, url, connected} = answer.primary;
    const [id, member] = [...found].find(([, node]) => node.url === url) ?? [url];
    // While a replica searches, the URL is only the one that it has tried last.
    const state = connected ? toned("good", "Connected") : toned("bad", "Not reached");
    if (connected || !answer.lease.members.length) {
      add(id, {name: member?.name ?? (hostname || url), url, role: "primary", state});
    }
  }
  const places = answer.regions.flatMap(region => region.nodes);
  for (const place of places) {
    const id = place.role === "primary" && found.has(answer.primary?.url) ? answer.primary.url : place.node_id;
    const isReader = place.role === "read-replica";
    if (isReader || (place.region && !found.has(id))) add(id, {name: place.hostname, state: placeState(place), isReader});
    if (isReader || place.region) add(id, {region: place.region, route: routeOf(place, places)});
  }
  add(answer.node_id, {name: answer.hostname, role: answer.role, state: ownState(answer), isSelf: true, isDown: false});
  const isNew = url => ![...found.values()].some(node => node.url === url);
  for (const [id, {name, url, isDown, isReader}] of isPrimary ? nodes : []) {
    if (isDown === undefined || isReader) continue;
    if (!found.has(id) && isNew(url) && found.size < NODES_MAX) add(id, {name, url, ...down});
  }
  const hasPlaces = !isPrimary && places.some(place => place.region);
  // A static lease has no members. A former replica may have been taken away on purpose.
  const tone = problemsOf(answer, "node-away").length ? "bad" : "warn";
  for (const url of answer.lease.type === "static" && !hasPlaces ? answer.known_replicas.filter(isNew) : []) {
    const state = isPrimary ? toned(tone, "Not connected any more") : toned("", "Not known here");
    add(url, {name: url, url, state});
  }
  markDead(found, answer);
  for (const [id, node] of found) node.region ??= nodes.get(id)?.region ?? "";
  return found;
}

function forwardingFacts(counts) {
  if (!counts) return [];
  if (counts.taken && !counts.waits) return [`${count(counts.taken, "commit")} taken from replicas`];
  const waited = counts.waits ? Math.round(counts.waited_ms / counts.waits) : 0;
  return [`${count(counts.commits, "commit")} forwarded`, `${count(counts.waits, "wait")} of ${waited} ms on average`,
    count(counts.conflicts, "conflict")];
}

function showCluster() {
  const {lease, epoch, security} = overview;
  // Nodes name each other with http://, whether they have TLS or not.
  const link = url => security.tls === "off" ? url : url.replace("http://", "https://");
  set($("lease"), facts(`${lease.type} lease`, `epoch ${epoch}`, `durability ${lease.durability}`, lease.can_lose,
    ...forwardingFacts(lease.forwarding)));
  const card = node => ({
    name: {text: node.name, href: !node.isSelf && /^https?:\/\//.test(node.url) ? link(node.url) : null},
    role: node.isReader ? toned("", "read replica") : badge(node.role),
    state: node.isSelf && failure ? toned("bad", "Not reached") : node.state,
    note: facts(node.isSelf && "this node", node.voter && "votes", node.url !== node.name && node.url?.replace("http://", "")),
    route: node.route ?? "",
  });
  const all = [...nodes.values()].sort((a, b) => a.name.localeCompare(b.name));
  const names = [...new Set([...overview.regions.map(region => region.name), ...all.map(node => node.region)])];
  setList($("nodes"), "region", names.map(name => ({region: {text: name || "No region", hidden: names.join("") ? null : ""}})));
  $("nodes").querySelectorAll("ul").forEach((list, i) => setList(list, "node", all.filter(node => node.region === names[i]).map(card)));
}

// ---- the application and the timeline ----

const SEVERITY_TONES = {routine: "", warning: "warn", outage: "bad"};
const RUN_TONES = {running: "good", failed: "bad"};
const RUNNING_LINES = 5;
// This node's problems of these kinds have notices of their own.
const NOTICED_KINDS = ["store", "files", "uncovered", "lag"];

// An event that stands for several exits lasts from the first to the last.
const endOf = event => event.at_ms + (event.length_ms ?? 0);
const lastExit = ({timeline}) =>
  timeline.filter(({kind}) => kind === "exit").sort((a, b) => endOf(a) - endOf(b)).at(-1);

const entry = (tone, text, {time = "", note = "", output = []}) =>
  ({self: toned(tone), text, time, note, output: output.join("\n")});

function runEntry(hostname, {command, state, pid, since_ms, restarts, output}) {
  const isRunning = state === "running";
  return entry(RUN_TONES[state] ?? "", `${hostname}: ${state}`, {
    time: `since ${moment(since_ms)}`,
    note: facts(count(restarts, "restart"), isRunning && `pid ${pid}`, command),
    output: isRunning ? output.slice(-RUNNING_LINES) : [],
  });
}

function proxyEntry({hostname, proxy: {period_ms, requests, failures, server_errors, waits, waited_ms}}) {
  const rate = number(requests * 1000 / Math.max(period_ms, 1000));
  return entry(failures + server_errors ? "warn" : "", `Proxy on ${hostname}: ${rate} requests/s`, {
    note: facts(`${number(failures)} failed in the last minute`, `${number(server_errors)} answered with 5xx`,
                `${number(waits)} waited${waits ? ` ${duration(waited_ms / waits)}` : ""}`),
  });
}

function showApplication() {
  const runs = overview.nodes.flatMap(({hostname, is_primary, applications}) =>
    applications.filter(({state}) => is_primary || state !== "stopped").map(run => runEntry(hostname, run)));
  const exit = lastExit(overview);
  if (exit) {
    const time = moment(endOf(exit));
    runs.push(entry("", `Last exit, on ${exit.hostname}: ${exit.what}`, {time, output: exit.output}));
  }
  const proxies = overview.nodes.filter(({proxy}) => proxy).map(proxyEntry);
  $("application").hidden = runs.length + proxies.length === 0;
  setList($("runs"), "entry", runs);
  setList($("proxies"), "entry", proxies);
}

function showTimeline() {
  set($("incidents"), `of all nodes · ${count(overview.recent_incidents, "incident")} in the last hour`);
  setList($("timeline"), "entry", overview.timeline.map(event =>
    entry(SEVERITY_TONES[event.severity], `${event.hostname}: ${event.what}`, {
      time: facts(event.count > 1 && count(event.count, "time"),
                  event.lasts ? "ongoing" : event.length_ms !== null && duration(event.length_ms), moment(event.at_ms)),
      note: event.remedy,
    })).reverse());
}

function* problemNotices(answer) {
  if (answer.outage) yield ["bad", "Outage:", "clients are not served."];
  const problems = problemsOf(answer).filter(({node_id, kind}) =>
    node_id !== answer.node_id || !NOTICED_KINDS.includes(kind));
  for (const {severity, hostname, what, remedy} of problems) {
    yield [SEVERITY_TONES[severity], `On ${hostname}, ${what}.`, `Remedy: ${remedy}.`];
  }
  const exit = lastExit(answer);
  if (!problems.length && exit && Date.now() - endOf(exit) < EXIT_WARNING_MS) {
    yield ["warn", `At ${clock(endOf(exit))} on ${exit.hostname}, ${exit.what}.`, "The timeline has more."];
  }
}

// ---- the backup ----

function backupState({state, error, damage, lag_ms, databases_behind}) {
  if (state === "standby") return toned("", "Standby. Only the primary uploads, so see its page.");
  if (state === "refused") return toned("bad", `Refused: ${error}`);
  if (state === "failing" || error) return toned("bad", `Failing: ${error}`);
  if (damage) return toned("bad", `Damaged: ${damage}`);
  if (state === "starting") return toned("warn", "Reads what the store has");
  if (databases_behind === 0) return toned("good", "Up to date");
  return toned(lag_ms < BACKUP_LAG_WARNING_MS ? "good" : "warn", `${count(databases_behind, "database")} to upload`);
}

function showBackup() {
  const {backup} = overview;
  set($("backup-store"), backup ? facts(backup.url, backup.encrypted ? "encrypted" : "not encrypted") : "");
  set($("backup-state"), backup ? backupState(backup)
    : toned("", "No backup is configured. Replicas do not help against a wrong DELETE: set backup.url."));
  const shown = !backup || backup.state === "standby" ? {} : {
    "Lag": duration(backup.lag_ms),
    "Last upload": backup.uploaded_at ? moment(backup.uploaded_at) : "none since the start",
    "Last verification": backup.verified_at ? moment(backup.verified_at) : "none yet",
    ...backup.gap_at && {"Last gap": moment(backup.gap_at)},
    "Stored": size(backup.stored_bytes),
    "Failed requests": number(backup.requests.failed),
  };
  setList($("backup-facts"), "fact", Object.entries(shown).map(([name, value]) => ({name, value})));
}

function showFiles() {
  const {files} = overview;
  $("files").hidden = !files;
  if (!files) return;
  set($("files-place"), files.directories.join(", "));
  set($("files-state"), files.error ? toned("bad", `Failing: ${files.error}`)
    : files.lag_ms < BACKUP_LAG_WARNING_MS ? toned("good", "Up to date") : toned("warn", "Being copied"));
  const shown = {
    "Files": number(files.count),
    "Size": size(files.size_bytes),
    "Lag": duration(files.lag_ms),
    ...files.open.length && {"Copied late": files.open.join(", ")},
  };
  setList($("files-facts"), "fact", Object.entries(shown).map(([name, value]) => ({name, value})));
}

function* fileNotices({files, uncovered, lease}) {
  if (files?.error) yield ["bad", "Files are not copied:", files.error];
  if (uncovered?.databases.length || uncovered?.has_no_database || uncovered?.remedy)
    yield ["bad", "Not replicated:", lease.can_lose];
}

function* backupNotices({state, error, damage, warning, lag_ms, gap_at}) {
  if (state === "refused") yield ["bad", "The backup is refused:", error];
  else if (state === "failing" || error) yield ["bad", "The backup fails:", error];
  if (damage) yield ["bad", "The backup is damaged:", damage];
  if (lag_ms >= BACKUP_LAG_WARNING_MS) {
    yield ["warn", "The backup is behind.", "The store lacks commits that are over five minutes old."];
  }
  if (gap_at && Date.now() - Date.parse(gap_at) < BACKUP_GAP_WARNING_MS) {
    yield ["warn", "The backup has a gap.", `Some transactions before ${moment(gap_at)} were skipped.`];
  }
  if (warning) yield ["warn", "The backup's store is limited:", warning];
}

// ---- what needs a look ----

// Yields [tone, what, why]. Within a tone, the worst comes first.
function* notices() {
  if (failure) {
    const shown = overview ? `What you see is from ${clock(answeredAt)}. ` : "";
    return yield ["bad", "This node cannot be reached.", `${failure} ${shown}The page keeps trying.`];
  }
  if (!overview) return;
  const {role, primary, lag_ms, detail, waits_for, totals, lease, security} = overview;
  yield* problemNotices(overview);
  if (security.error) yield ["bad", "TLS fails:", security.error];
  if (role === "replica" && !primary?.connected) {
    const why = facts("What is read here may be old", primary?.error);
    if (!ownProblem(overview, "no-primary")) yield ["bad", "No primary is reached.", why];
  } else if (lag_ms >= LAG_WARNING_MS) {
    yield ["warn", "This replica is behind.", "What is read here may be old."];
  }
  const isTold = problemsOf(overview).some(({what}) => what.includes(detail));
  if (detail && !isTold) yield ["warn", "The node reports:", detail];
  if (waits_for) yield ["warn", "Not ready.", `The node waits for ${waits_for}.`];
  if (overview.backup) yield* backupNotices(overview.backup);
  yield* fileNotices(overview);
  if (totals.troubled) yield ["warn", `${count(totals.troubled, "database")} to look at.`, "The list below says why."];
  if (totals.lost) yield ["warn", `${count(totals.lost, "lost state")}.`, "This node has data that the cluster lacks."];
  if (lease.unknown_outcomes) {
    yield ["warn", `${count(lease.unknown_outcomes, "commit")} with an unknown outcome`, "since the node's start."];
  }
  if (security.risk) yield ["warn", "This node is not protected:", security.risk];
  const certificateMs = security.certificate_expires_ms - Date.now();
  if (certificateMs > 0 && certificateMs < CERTIFICATE_WARNING_MS) {
    yield ["warn", `This node's certificate expires in ${duration(certificateMs)}.`, "Renew it."];
  }
}

function showHeader() {
  const all = [...notices()].sort(([a], [b]) => (b === "bad") - (a === "bad"));
  setList($("notices"), "notice", all.map(([tone, what, why]) => ({self: toned(tone), what, why})));
  set($("link"), isLocked ? toned("", "Signed out") : isPaused ? toned("", "Paused") : failure ? toned("bad", "Offline")
               : overview ? toned("good", "Live") : toned("", "Connecting"));
  set($("pause"), isPaused ? "Resume" : "Pause");
  $("pause").hidden = document.querySelector("footer").hidden = isLocked;
  $("sign-out").hidden = !token;
  $("sign-in").hidden = !isLocked || !IS_HTTPS;
  $("use-https").hidden = !isLocked || IS_HTTPS;
  set($("host"), overview?.hostname ?? location.host);
  document.body.classList.toggle("unreachable", failure !== "");
  const isOutage = document.body.classList.toggle("outage", !failure && overview?.outage === true);
  const title = facts(isOutage && "Outage", $("host").textContent, failure ? "offline" : overview?.role, "litefs");
  document.title = all.length ? `⚠ ${title}` : title;
  if (!overview) return;
  const {role, primary, mount, plain_dir, uptime_ms, version, node_id, cluster_id, security} = overview;
  set($("role"), badge(role));
  set($("summary"), facts(primary?.connected && `follows ${primary.hostname}`, `up ${duration(uptime_ms)}`,
                          mount || plain_dir, TLS_WORDS[security.tls]));
  set($("about"), facts(`version ${version}`, `node ${node_id}`, `cluster ${cluster_id}`));
}

// ---- graphs ----

// `floor` is the least that the top of a graph stands for. `none` says why there is no value.
const RATE = {key: "rate", title: "Commits per second", words: number, floor: 5};
const PRIMARY_GRAPHS = [
  RATE,
  {key: "behind", title: "Lag of the slowest connected replica", words: transactions, floor: 10, none: "no replica"},
  {key: "commit", title: "Commit time, mean", words: duration, floor: 0.1, none: "no commits"},
];
const REPLICA_GRAPHS = [
  RATE,
  {key: "lag", title: "Lag behind the primary", words: duration, floor: 100, none: "not known"},
  {key: "visible", title: "Commit to visible, mean", words: duration, floor: 2, none: "no commits"},
];
let picked = null;  // the sample that the pointer or the arrow keys have chosen

// `now` is an answer, or an item of its history. A value that is null is not known.
function addSample(now, at) {
  const before = counted?.uptime_ms <= now.uptime_ms ? counted : null;
  if (before && now.uptime_ms - before.uptime_ms < POLL_MS / 2) return;
  const grown = (name, key) => now[name][key] - before[name][key];
  const mean = name => before && grown(name, "count") > 0 ? grown(name, "sum_us") / grown(name, "count") / 1000 : null;
  samples = samples.filter(sample => sample.at < at && at - sample.at <= GRAPH_SPANS_MS.at(-1));
  samples.push({
    at,
    follows: before !== null,
    epoch: now.epoch,
    rate: before && (grown("commit", "count") + grown("visible", "count")) * 1000 / (now.uptime_ms - before.uptime_ms),
    behind: now.peers?.length ? Math.max(...now.peers.map(peer => peer.behind_txids)) : now.behind_txids ?? null,
    lag: now.lag_ms,
    commit: mean("commit"),
    visible: mean("visible"),
  });
  counted = now;
}

const graphSpan = () => GRAPH_SPANS_MS.find(span => span >= samples.at(-1).at - samples[0].at);

function graph({key, title, words, floor, none = "–"}) {
  const last = samples.at(-1), shown = picked ?? last, span = graphSpan();
  const peak = Math.max(...samples.map(sample => sample[key]));
  const least = Math.max(peak, floor);
  const top = [1, 2, 5, 10].map(step => step * 10 ** Math.floor(Math.log10(least))).find(each => each >= least);
  const x = sample => (100 - 100 * (last.at - sample.at) / span).toFixed(2);
  const point = sample => `${x(sample)} ${(100 - 100 * sample[key] / top).toFixed(2)}`;
  const runs = [];  // of samples with no gap between them
  samples.forEach((sample, i) => {
    if (sample[key] === null) return;
    if (i === 0 || !sample.follows || samples[i - 1][key] === null) runs.push([]);
    runs.at(-1).push(sample);
  });
  const newEpochs = samples.filter((sample, i) => samples[i - 1]?.epoch > 0 && sample.epoch !== samples[i - 1].epoch);
  return {
    title,
    value: shown[key] === null ? {text: shown.follows ? none : "–", class: "quiet"}
                               : {text: words(shown[key]), class: null},
    top: words(top),
    from: isPaused || failure ? clock(last.at - span) : `${duration(span)} ago`,
    to: picked || isPaused || failure ? clock(shown.at) : "now",
    plot: {"aria-label": `${title}: at most ${words(peak)} in ${duration(span)}`},
    line: {d: runs.map(run => `M${run.map(point).join("L")}h0`).join("")},
    area: {d: runs.map(run => `M${x(run[0])} 100L${run.map(point).join("L")}V100Z`).join("")},
    marks: {d: newEpochs.map(sample => `M${x(sample)} 0V100`).join("")},
    point: {d: shown[key] === null ? "" : `M${point(shown)}h0`},
  };
}

function showGraphs(sample = picked) {
  // The choice goes by time, because a resumed page replaces its samples by those of the node's history.
  picked = sample && (samples.find(each => each.at >= sample.at) ?? samples.at(-1));
  setList($("charts"), "chart", (overview.role === "primary" ? PRIMARY_GRAPHS : REPLICA_GRAPHS).map(graph));
}

$("charts").addEventListener("pointermove", event => {
  const box = event.target.closest("svg")?.getBoundingClientRect();
  const at = box && samples.at(-1).at - graphSpan() * (box.right - event.clientX) / box.width;
  showGraphs(samples.find(sample => sample.at >= at - POLL_MS / 2) ?? null);
});
$("charts").addEventListener("keydown", event => {
  const step = {ArrowLeft: -1, ArrowRight: 1}[event.key];
  if (step) showGraphs(samples[Math.max(0, samples.indexOf(picked ?? samples.at(-1)) + step)] ?? null);
});
for (const type of ["pointerleave", "focusout"]) $("charts").addEventListener(type, () => showGraphs(null));

// ---- databases ----

function databaseRow({name, state, detail, progress, txid, checksum, position, lag_ms, size_bytes, log_bytes}) {
  const loaded = progress && `${size(progress.bytes)} of ${size(progress.total_bytes)}`;
  return {
    name: {text: name, href: `databases/${inUrl(name)}`},
    progress: progress ? {hidden: null, value: progress.bytes, max: progress.total_bytes} : {hidden: ""},
    detail: facts(detail, loaded, progress?.eta_s && `${duration(progress.eta_s * 1000)} left`),
    state: toned(state === "stopped" ? "bad" : state === "ready" && !detail ? "good" : "warn", state),
    txid: {text: shortHex(txid), title: position},
    checksum: `/${checksum}`,
    lag: lag_ms === null ? "–" : duration(lag_ms),
    size: size(size_bytes),
    log: size(log_bytes),
  };
}

function showDatabases() {
  const {totals, matched, offset, databases, mount} = overview;
  set($("totals"), facts(`${number(totals.databases)} with ${size(totals.size_bytes)}`,
                         `logs ${size(totals.log_bytes)}`, `WALs ${size(totals.wal_bytes)}`));
  setList($("rows"), "row", databases.map(databaseRow));
  set($("no-rows"), matched ? "" : totals.databases ? "No database has such a name."
                  : `No databases yet. Create one with SQLite ${mount ? "in the primary's mount" : "on the primary"}.`);
  set($("range"), matched ? `${number(offset + 1)}–${number(offset + databases.length)} of ${number(matched)}` : "");
  set($("previous"), {"aria-disabled": offset === 0});
  set($("next"), {"aria-disabled": offset + ROWS >= matched});
  for (const button of document.querySelectorAll("[data-sort]")) {
    const key = button.dataset.sort.replace("-", "");
    set(button.parentElement, {"aria-sort": {[key]: "ascending", [`-${key}`]: "descending"}[view.sort] ?? null});
  }
}

function showLost() {
  const {lost, totals} = overview;
  $("lost").hidden = lost.length === 0;
  set($("lost-note"), facts("what this node had alone before it took the primary's history",
                            totals.lost > lost.length && `the newest ${lost.length} of ${number(totals.lost)}`));
  setList($("lost-states"), "lost-state", lost.map(({database, state}) => ({
    name: database,
    facts: facts(state.transactions && `up to ${count(state.transactions, "transaction")}`, size(state.size_bytes),
                 moment(state.kept_at_ms)),
    why: state.why,
    command: `litefs kept export ${state.id} lost.db`,
  })));
}

function changeView(change) {
  Object.assign(view, {offset: 0}, change);
  poll();
}

$("filter").addEventListener("input", () => changeView({filter: $("filter").value}));
$("previous").addEventListener("click", () => changeView({offset: Math.max(0, view.offset - ROWS)}));
$("next").addEventListener("click", () => changeView({offset: view.offset + ROWS}));
document.querySelector("thead").addEventListener("click", ({target: {dataset: {sort}}}) => {
  if (sort) changeView({sort: sort === view.sort ? `-${sort}`.replace("--", "") : sort});
});
document.addEventListener("keydown", event => {
  if (event.key !== "/" || event.target.matches("input") || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  $("filter").focus();
});

// ---- changed rows ----

const FEED_TONES = {following: "good", stopped: "bad"};
const NO_FEED = "No database has a feed. Name one in changes.databases, or read the backup with litefs history.";
let feedRequest = null;  // an AbortController

function tableItems({tables, gap}) {
  const items = tables.slice(0, TABLES_MAX).map(each => ({
    name: each.table,
    counts: ["inserted", "updated", "deleted"].filter(op => each[op]).map(op => `${number(each[op])} ${op}`).join(", ")
      || "schema changed",
  }));
  const note = facts(!tables.length && "no rows", gap && "the net change over a gap",
                     tables.length > TABLES_MAX && `and ${count(tables.length - TABLES_MAX, "more table")}`);
  return note ? [...items, {name: "", counts: note}] : items;
}

function showFeed(feeds, feed) {
  const recent = feed?.transactions ?? [];
  setList($("feeds"), "feed", feeds.map(({name}) => ({self: {text: name, value: name}})));
  if (feed && $("feeds").value !== feed.name) $("feeds").value = feed.name;
  set($("feed-facts"), feed ? `feed ${size(feed.stored_bytes)}` : "");
  set($("feed-state"), !feed ? toned("", NO_FEED) : toned(FEED_TONES[feed.state] ?? "warn", facts(
    feed.state, feed.detail, feed.lag_transactions && `${count(feed.lag_transactions, "transaction")} behind`)));
  setList($("transactions"), "transaction", recent.map(({position, time}) =>
    ({txid: {text: shortHex(position.split("/")[0]), title: position}, time: {text: clock(time), title: moment(time)}})));
  $("transactions").querySelectorAll("[data-part=text]").forEach((list, i) => setList(list, "table", tableItems(recent[i])));
}

async function pollFeed() {
  feedRequest?.abort();
  const own = feedRequest = new AbortController();
  const signal = AbortSignal.any([own.signal, AbortSignal.timeout(6 * ANSWER_MAX_MS)]);
  const read = async path => (await (await get(path, signal)).json()).feeds;
  try {
    const feeds = await read("changes");
    const chosen = feeds.find(({name}) => name === $("feeds").value) ?? feeds[0];
    const feed = chosen && (await read(`changes?name=${inUrl(chosen.name)}`))[0];
    if (!own.signal.aborted) showFeed(feeds, feed ?? chosen);
  } catch {
    if (!own.signal.aborted) set($("feed-state"), toned("warn", "The feed's state is not known."));
  }
  $("changes").hidden = false;
  if (feedRequest === own) feedRequest = null;
}

$("feeds").addEventListener("change", () => {
  $("transactions").replaceChildren();
  pollFeed();
});

// ---- events ----

function addEvent(tone, text) {
  events = [{text: toned(tone, text), time: clock(Date.now())}, ...events].slice(0, EVENTS_MAX);
}

function noteChanges(before, now, nodesNow) {
  const primary = primaryOf(now);
  if (now.uptime_ms < before?.uptime_ms) addEvent("warn", `${now.hostname} has restarted`);
  if (!before || primary !== primaryOf(before) || (primary && now.epoch !== before.epoch)) {
    if (primary) addEvent("good", `${primary} is the primary, epoch ${now.epoch}`);
    else addEvent("bad", "No primary is reached");
  }
  if (!before) return;
  for (const [id, {name, isDown, isReader}] of now.role === "primary" ? nodesNow : []) {
    if (isReader || isDown === nodes.get(id)?.isDown) continue;
    addEvent(isDown ? "bad" : "good", `${name} ${isDown ? "is not connected" : "has connected"}`);
  }
  const grown = key => now.totals[key] - before.totals[key];
  if (grown("lost") > 0) addEvent("warn", `A lost state of ${now.lost[0].database} is kept`);
  if (grown("stopped") > 0) addEvent("bad", `${count(grown("stopped"), "database")} stopped`);
}

function noteCommit({type, db, data}) {
  if (type !== "tx") return;
  const last = {db, txid: data.commit ? shortHex(data.txID) : "deleted", at: data.timestamp};
  written = [last, ...written.filter(other => other.db !== db)].slice(0, WRITTEN_MAX);
}

function showEvents() {
  setList($("events"), "event", events);
  setList($("commits"), "commit", written.map(({db, txid, at}) => ({text: db, txid, time: clock(at)})));
  set($("no-commits"), written.length ? "" : "Commits appear here as they come.");
}

// ---- the token ----

const IS_HTTPS = location.protocol === "https:";
// A reverse proxy may serve several clusters below one origin.
const TOKEN_KEY = `litefs token ${location.pathname}`;

function inStorage(use) {
  try {
    return use(sessionStorage);
  } catch {
    return null;  // The browser forbids storage, so a reload asks again.
  }
}

const get = (path, signal) =>
  fetch(path, {signal, cache: "no-store", headers: token && IS_HTTPS ? {Authorization: `Bearer ${token}`} : {}});

// Forgets the token and all that the node has said, and asks for another token.
function lock(why) {
  [isLocked, token] = [true, ""];
  inStorage(storage => storage.removeItem(TOKEN_KEY));
  cancelPoll();
  stream?.abort();
  feedRequest?.abort();
  [overview, failure, nodes, samples, counted, events, written] = [null, "", new Map(), [], null, [], []];
  $("answer").close();
  document.querySelector("main").hidden = true;
  for (const id of ["role", "summary", "about", "charts", "lease", "nodes", "lost-states", "totals", "rows", "events",
                    "commits", "backup-store", "backup-state", "backup-facts", "answer-title", "answer-text", "runs",
                    "proxies", "timeline", "incidents", "feeds", "feed-facts", "feed-state", "transactions"]) {
    $(id).replaceChildren();
  }
  set($("refusal"), why);
  const address = `https://${location.host}${location.pathname}`;
  set($("secure-address"), {text: address, href: address});
  show();
  $("token").focus();
}

$("sign-in").addEventListener("submit", event => {
  event.preventDefault();
  const typed = $("token").value.trim();
  $("token").value = "";
  // Other text may not fit into a header.
  if (!/^[!-~]{1,1000}$/.test(typed)) return lock("That is no token.");
  [token, isLocked, isPaused] = [typed, false, false];
  pauseOrResume();
});
$("sign-out").addEventListener("click", () => lock(""));

// A browser would follow a link without the token, so the page shows that answer itself.
document.addEventListener("click", async event => {
  const link = event.target.closest("nav a, #rows a");
  if (!link || !token) return;
  event.preventDefault();
  const {href, textContent} = link;
  const text = await get(href).then(response => response.text()).catch(() => "The connection fails.");
  if (isLocked) return;
  set($("answer-title"), textContent);
  set($("answer-text"), text);
  $("answer").showModal();
});
$("close").addEventListener("click", () => $("answer").close());

// ---- asking the node ----

let request = null;  // these two are AbortControllers
let stream = null;
let streamBytes = 0;
let timer = 0;

// Reads /events until they end, or until more come than a person could look at. The next poll begins again.
async function follow() {
  stream = new AbortController();
  try {
    const response = await get("events", stream.signal);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; response.ok && streamBytes < STREAM_BYTES_PER_POLL_MAX;) {
      const {value, done} = await reader.read();
      if (done) break;
      streamBytes += value.length;
      const lines = (rest + value).split("\n");
      rest = lines.pop();
      for (const line of lines.filter(Boolean)) noteCommit(JSON.parse(line));
    }
  } catch {
    // The poll tells of a node that has gone.
  }
  stream.abort();
  stream = null;
}

// Answers {answer}, {refusal} or {why}. A node that has been late gets more time, so that a slow one is shown at all.
async function ask(controller) {
  const limit = setTimeout(() => controller.abort(), ANSWER_MAX_MS * (failure ? 6 : 1));
  try {
    const query = new URLSearchParams({...view, limit: ROWS, ...!counted && {history: 1}});
    const response = await get(`overview?${query}`, controller.signal);
    if (response.status === 401 || (token && [403, 429].includes(response.status))) {
      return {refusal: token ? `The node refuses: ${(await response.text()).trim()}` : ""};
    }
    return response.ok ? {answer: await response.json()} : {why: `The answer has the status ${response.status}.`};
  } catch {
    return {why: controller.signal.aborted ? "It does not answer in time." : "The connection fails."};
  } finally {
    clearTimeout(limit);
  }
}

function take(answer) {
  const nodesNow = nodesOf(answer);
  if (failure) addEvent("good", `${answer.hostname} answers again`);
  noteChanges(overview, answer, nodesNow);
  [overview, nodes, answeredAt, failure] = [answer, nodesNow, Date.now(), ""];
  if (token) inStorage(storage => storage.setItem(TOKEN_KEY, token));
  view.offset = answer.offset;
  if (answer.history) counted = null;
  for (const past of [...answer.history ?? [], answer]) addSample(past, answeredAt - answer.uptime_ms + past.uptime_ms);
  streamBytes = 0;
  if (!stream && isLive()) follow();
  if (!feedRequest) pollFeed();
}

function fail(why) {
  if (!failure) addEvent("bad", "This node cannot be reached");
  [failure, counted] = [why, null];
  stream?.abort();
}

function show() {
  showHeader();
  if (!overview) return;
  set(document.querySelector("main"), {hidden: null, "data-role": overview.role});
  for (const part of [showApplication, showGraphs, showCluster, showTimeline, showBackup, showFiles, showLost,
                      showDatabases, showEvents]) part();
}

const isLive = () => !isPaused && !isLocked && !document.hidden;

function cancelPoll() {
  clearTimeout(timer);
  request?.abort();
  request = null;
}

async function poll() {
  cancelPoll();
  const own = request = new AbortController();
  const {answer, refusal, why} = await ask(own);
  if (own !== request) return;
  if (refusal !== undefined) return lock(refusal);
  if (isLive()) timer = setTimeout(poll, POLL_MS);
  if (answer) take(answer);
  else fail(why);
  show();
}

function pauseOrResume() {
  cancelPoll();
  stream?.abort();
  counted = null;
  if (isLive()) poll();
  show();
}

document.addEventListener("visibilitychange", pauseOrResume);
$("pause").addEventListener("click", () => {
  isPaused = !isPaused;
  pauseOrResume();
});

// ---- dark and light: as the system has it, unless the address ends in #dark or #light ----

const systemIsDark = matchMedia("(prefers-color-scheme: dark)");
const isDark = () => location.hash === "#dark" || (location.hash !== "#light" && systemIsDark.matches);

function showTheme() {
  document.documentElement.dataset.theme = isDark() ? "dark" : "light";
  set($("theme"), isDark() ? "Light" : "Dark");
}

$("theme").addEventListener("click", () => location.replace(isDark() ? "#light" : "#dark"));
systemIsDark.addEventListener("change", showTheme);
addEventListener("hashchange", showTheme);

// A link of `litefs page` has a token in its fragment. That must not stay in the address, to be copied or bookmarked.
function tokenOfLink() {
  const given = new URLSearchParams(location.hash.slice(1)).get("token");
  if (given === null) return "";
  history.replaceState(null, "", location.pathname + location.search);
  return IS_HTTPS && /^[!-~]{1,1000}$/.test(given) ? given : "";
}

// A new link in a tab that has the page already changes only the fragment.
addEventListener("hashchange", () => location.hash.startsWith("#token=") && location.reload());

token = tokenOfLink() || IS_HTTPS && inStorage(storage => storage.getItem(TOKEN_KEY)) || "";
showTheme();
poll();
