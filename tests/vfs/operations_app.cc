// An application that calls the functions of litefs/operations.h for operations_test.py. Its argument is a
// configuration.
//
// Each line of its input is a call: a verb, and KEY=VALUE, with tabs between them. It answers with a line for each
// thing that a callback gets, and then with "=", the result and its message. Its connection to app.db stays open.
#include <sqlite3.h>

#include <cstdio>
#include <functional>
#include <iostream>
#include <map>
#include <sstream>
#include <string>
#include <utility>

#include "litefs/operations.h"

namespace {

template <class... Values>
int say(const Values&... values) {
  ((std::cout << values << '\t'), ...) << std::endl;
  return 0;
}

class Call {
 public:
  explicit Call(const std::string& line) {
    std::istringstream words(line);
    std::getline(words, verb, '\t');
    for (std::string word; std::getline(words, word, '\t');)
      values_[word.substr(0, word.find('='))] = word.substr(word.find('=') + 1);
    control.timeout_ms = flag("timeout_ms");
    control.wait_ms = text("wait_ms") != nullptr ? flag("wait_ms") : 600'000;
    control.context = this;
    control.warning = [](void*, const char* warning) { std::cerr << warning << std::endl; };
    control.progress = [](void* self, const char* step, litefs_uint64, litefs_uint64) {
      const char* const cancelled = static_cast<Call*>(self)->text("cancel_at");
      return cancelled != nullptr && std::string(step).starts_with(cancelled) ? 1 : 0;
    };
    tables[0] = text("table");
  }

  const char* text(const char* key) const { return values_.contains(key) ? values_.at(key).c_str() : nullptr; }
  litefs_uint64 number(const char* key) const { return values_.contains(key) ? std::stoull(values_.at(key)) : 0; }
  int flag(const char* key) const { return static_cast<int>(number(key)); }

  litefs_range range() const {
    return {sizeof(litefs_range), text("database"), {number("since"), 0, 0}, {number("until"), 0, 0}, chosen_tables()};
  }
  litefs_undo_request undo() const {
    return {sizeof(litefs_undo_request),
            text("database"),
            number("first"),
            number("last"),
            0,
            chosen_tables(),
            flag("trial"),
            flag("skip")};
  }
  litefs_restore_request restore() const {
    const litefs_moment at{number("txid"), number("checksum"), static_cast<litefs_int64>(number("time_ms"))};
    return {sizeof(litefs_restore_request), text("database"), at, flag("force"), text("from"), nullptr};
  }

  std::string verb;
  litefs_control control = LITEFS_CONTROL_INIT;
  const char* tables[2] = {};

 private:
  const char* const* chosen_tables() const { return tables[0] != nullptr ? tables : nullptr; }

  std::map<std::string, std::string> values_;
};

int say_text(const std::function<int(char**)>& get) {
  char* text = nullptr;
  const int result = get(&text);
  if (text != nullptr) std::cout << text << std::endl;
  litefs_free(text);
  return result;
}

int say_verified(void*, const litefs_verified* one) { return say(one->database, one->is_ok, one->position.txid); }
void say_transferred(void*, const litefs_transferred* one) { say(one->database, one->size_bytes, one->position.txid); }

int say_restored(void*, const litefs_restored* one) {
  return say(one->database, one->result, one->position.txid, one->is_unchanged, one->new_position.txid, one->undo.txid,
             one->undo.checksum, one->file);
}

void say_status(void*, const litefs_status* status) {
  say(status->role, status->host_name, status->node_id, status->cluster_id, status->primary_url, status->durability,
      status->json[0]);
  for (unsigned i = 0; i < status->problem_count; ++i) say(status->problems[i]);
}

int say_transaction(void* call, const litefs_past_transaction* one) {
  for (unsigned i = 0; i < one->table_count; ++i) {
    const litefs_table_counts& counts = one->tables[i];
    say(one->position.txid, counts.table, counts.inserted, counts.updated, counts.deleted, counts.schema);
  }
  return static_cast<Call*>(call)->flag("only_one");
}

std::string row_text(const litefs_difference& row, const litefs_cell* cells) {
  std::ostringstream out;
  for (unsigned i = 0; cells != nullptr && i < row.column_count; ++i) {
    const litefs_cell& cell = cells[i];
    out << (i == 0 ? "" : " ") << row.columns[i] << '=';
    if (cell.type == SQLITE_NULL) out << "null";
    if (cell.type == SQLITE_INTEGER) out << cell.integer;
    if (cell.type == SQLITE_FLOAT) out << cell.real;
    if (cell.type == SQLITE_TEXT) out << '\'' << cell.bytes << '\'';
    if (cell.type == SQLITE_BLOB) out << "blob" << cell.size_bytes;
  }
  return out.str();
}

int say_difference(void*, const litefs_difference* row) {
  return say(row->table, row_text(*row, row->before), row_text(*row, row->after));
}

void say_undone(void*, const litefs_undone* undone) {
  say(undone->txid, undone->all_conflicts);
  for (unsigned i = 0; i < undone->table_count; ++i)
    say(undone->tables[i].table, undone->tables[i].restored, undone->tables[i].reverted, undone->tables[i].removed);
  for (unsigned i = 0; i < undone->conflict_count; ++i) say(undone->conflicts[i].table, undone->conflicts[i].key);
}

// These three answer -1 for another's verb.
int ask_node(litefs_node* node, Call& call) {
  const litefs_control* const control = &call.control;
  if (call.verb == "status") return litefs_get_status(node, say_status, nullptr, nullptr);
  if (call.verb == "metrics") return say_text([&](char** text) { return litefs_metrics(node, text, control); });
  if (call.verb == "list_metrics") {
    const auto each = [](void*, const litefs_metric* one) { return say(one->name, one->labels, one->value); };
    return litefs_list_metrics(node, each, nullptr, control);
  }
  if (call.verb == "mark") return say_text([&](char** mark) { return litefs_sync_mark(node, mark, control); });
  if (call.verb == "sync") return litefs_sync(node, call.text("mark"), control);
  if (call.verb == "verify") return litefs_verify(node, call.text("database"), say_verified, nullptr, control);
  if (call.verb == "members") {
    const auto each = [](void*, const litefs_member* one) { return say(one->url, one->is_voter); };
    return litefs_list_members(node, each, nullptr, control);
  }
  if (call.verb != "change_members") return -1;
  const litefs_members_request request{call.text("unsized") != nullptr ? 0U : static_cast<unsigned>(sizeof request),
                                       call.flag("action"), call.text("member"), call.number("cluster"),
                                       call.flag("non_voter")};
  return litefs_change_members(node, &request, control);
}

int ask_backup(litefs_node* node, Call& call) {
  const litefs_control* const control = &call.control;
  const litefs_range range = call.range();
  const litefs_undo_request undo = call.undo();
  const litefs_restore_request restore = call.restore();
  if (call.verb == "upload") return litefs_backup_sync(node, nullptr, control->wait_ms);
  if (call.verb == "history") return litefs_history(node, &range, say_transaction, &call, control);
  if (call.verb == "diff") return litefs_diff(node, &range, say_difference, nullptr, control);
  if (call.verb == "diff_sql") return say_text([&](char** sql) { return litefs_diff_sql(node, &range, sql, control); });
  if (call.verb == "undo") return litefs_undo(node, &undo, say_undone, nullptr, control);
  if (call.verb == "undo_sql") return say_text([&](char** sql) { return litefs_undo_sql(node, &undo, sql, control); });
  if (call.verb == "restore") return litefs_restore(node, &restore, say_restored, nullptr, control);
  if (call.verb == "restore_to")
    return litefs_restore_to(node, &restore, call.text("file"), say_restored, nullptr, control);
  if (call.verb == "verify_backup")
    return litefs_verify_backup(node, range.database, 1, say_verified, nullptr, control);
  if (call.verb != "list_backup") return -1;
  const auto each = [](void*, const litefs_span* span) { return say(span->database, span->last.txid); };
  return litefs_list_backup(node, each, nullptr, control);
}

int transfer(litefs_node* node, Call& call) {
  const litefs_control* const control = &call.control;
  const char* const database = call.text("database");
  const char* const ids[] = {call.text("id"), nullptr};
  const litefs_import_request in{sizeof in, database, call.text("file"), call.flag("keep")};
  const litefs_export_request out{sizeof out, database, call.text("file"), call.flag("force")};
  const litefs_undelete_request back{sizeof back, database, ids[0], call.flag("force")};
  if (call.verb == "import") return litefs_import(node, &in, say_transferred, nullptr, control);
  if (call.verb == "export") return litefs_export(node, &out, say_transferred, nullptr, control);
  if (call.verb == "delete") return litefs_delete_confirmed(node, database, call.flag("force"), control);
  if (call.verb == "undelete") return litefs_undelete(node, &back, say_transferred, nullptr, control);
  if (call.verb == "export_kept") return litefs_export_kept(node, ids[0], call.text("file"), control);
  if (call.verb == "restore_kept")
    return litefs_restore_kept(node, ids[0], database, say_transferred, nullptr, control);
  if (call.verb == "remove_kept") return litefs_remove_kept(node, ids, control);
  if (call.verb != "kept") return -1;
  const auto each = [](void*, const litefs_kept* copy) { return say(copy->id, copy->kind, copy->name); };
  return litefs_list_kept(node, each, nullptr, control);
}

// Answers the result and its message.
void run_sql(litefs_node* node, sqlite3*& db, const Call& call) {
  const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
  int code = db != nullptr ? SQLITE_OK : sqlite3_open_v2("app.db", &db, flags, "litefs");
  const bool is_open = code == SQLITE_OK;
  const auto say_row = [](void*, int, char** values, char**) { return say(values[0]); };
  if (is_open) sqlite3_busy_timeout(db, 600'000);
  if (is_open) code = sqlite3_exec(db, call.text("text"), say_row, nullptr, nullptr);
  litefs_position position{};
  if (code == SQLITE_OK) litefs_get_position(node, "app.db", &position);
  say("=", code, code == SQLITE_OK ? std::to_string(position.txid) : sqlite3_errmsg(db));
  if (!is_open) sqlite3_close(std::exchange(db, nullptr));
}

}  // namespace

int main(int count, char** words) {  // NOLINT(bugprone-exception-escape): the test then fails
  litefs_options options = LITEFS_OPTIONS_INIT;
  options.config_path = count == 2 ? words[1] : nullptr;
  options.log = [](void*, int, const char* line) { static_cast<void>(std::fprintf(stderr, "%s\n", line)); };
  litefs_node* node = nullptr;
  if (litefs_open(&options, &node) != LITEFS_OK || sqlite3_litefs_register(node, 0) != SQLITE_OK) {
    std::cerr << litefs_message(node) << std::endl;
    return 1;
  }
  sqlite3* db = nullptr;
  litefs_cancel* const cancel = litefs_cancel_create();
  for (std::string line; std::getline(std::cin, line);) {
    Call call(line);
    if (call.verb == "sql") {
      run_sql(node, db, call);
      continue;
    }
    if (call.verb == "cancel") {
      litefs_cancel_use(cancel);
      litefs_cancel_request(cancel);
    }
    int result = call.verb == "unregister" ? sqlite3_litefs_unregister(node) : -1;
    for (const auto ask : {ask_node, ask_backup, transfer}) result = result == -1 ? ask(node, call) : result;
    say("=", result, result == LITEFS_OK ? "" : litefs_message(node));
  }
  sqlite3_close(db);
  litefs_cancel_free(cancel);
  return litefs_close(node);
}
