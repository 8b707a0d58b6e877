#include "history/undo_writer.h"

#include "base/error_cause.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

constexpr size_t kPreparedStatementsMax = 100;

}  // namespace

Status UndoWriter::begin() {
  missed_ = TRY(SqlStatement::prepare(db_, "SELECT 1 WHERE changes()<>1"));
  if (!keeps_script_) return {};
  TRY(db_.exec("CREATE TEMP TABLE litefs_script(sql, proof)"));
  keep_ = TRY(SqlStatement::prepare(db_, "INSERT INTO temp.litefs_script VALUES(?, ?)"));
  return {};
}

std::string UndoWriter::value(const Value& one) {
  if (keeps_script_) return sql_value(one);
  parameters_.push_back(one);
  return "?" + std::to_string(parameters_.size());
}

Status UndoWriter::execute(const std::string& sql) {
  const Row parameters = std::exchange(parameters_, {});
  if (keeps_script_) {
    const Result<std::vector<Row>> tried = query(db_, sql);
    if (!tried.ok() && tried.error().cause() != ErrorCause::kSqlError) return tried.error();
    has_tried_all_ = has_tried_all_ && tried.ok();
    return {};
  }
  if (const auto known = prepared_.find(sql); known != prepared_.end()) return known->second.run(parameters);
  if (prepared_.size() == kPreparedStatementsMax) prepared_.clear();
  return prepared_.emplace(sql, TRY(SqlStatement::prepare(db_, sql))).first->second.run(parameters);
}

Status UndoWriter::change_row(const std::string& sql, bool is_virtual) {
  TRY(execute(sql));
  if (has_tried_all_ && !TRY(missed_.all()).empty())
    return Error(ErrorCode::kUnsupported, "a row is not as the backup has it, so nothing was changed");
  return keep(sql, is_virtual ? kOneChange : "");
}

Status UndoWriter::keep_untried_row(const std::string& sql) {
  CHECK(keeps_script_);
  has_tried_all_ = false;
  return keep(sql, "");
}

Status UndoWriter::run(const std::string& sql, const std::string& proof) {
  TRY(execute(sql));
  return keep(sql, proof);
}

Status UndoWriter::keep(const std::string& sql, const std::string& proof) {
  return keeps_script_ ? keep_.run({Value::blob(sql), Value::blob(proof)}) : Status();
}

Status UndoWriter::print(std::ostream& out) {
  // If BEGIN fails, the savepoint begins the transaction.
  out << "-- Run this whole, on a connection of its own. If anything fails or has changed since, it commits nothing.\n"
         "PRAGMA foreign_keys=OFF;\nBEGIN IMMEDIATE;\nSAVEPOINT litefs_undo;\n"
         "CREATE TEMP TABLE litefs_undo(litefs_n, litefs_checks, litefs_ok CONSTRAINT \"a step has failed, or the "
         "database has changed since this was printed\" CHECK(litefs_ok));\n"
         "REPLACE INTO temp.litefs_undo SELECT total_changes(), -foreign_keys, 1 FROM pragma_foreign_keys;\n";
  uint64_t checks = 0, rows = 0;
  const auto check = [&](const std::string& condition) {
    out << "UPDATE temp.litefs_undo SET litefs_n=total_changes(), litefs_checks=litefs_checks+(" << condition << ");\n";
    ++checks;
  };
  const auto check_rows = [&] {
    if (rows != 0) check("total_changes()=litefs_n+1+" + std::to_string(std::exchange(rows, 0)));
  };
  TRY(TRY(SqlStatement::prepare(db_, "SELECT * FROM temp.litefs_script")).run({}, [&](Row& step) -> Status {
    const std::string &sql = step[0].bytes, &proof = step[1].bytes;
    proof.empty() ? void(++rows) : check_rows();
    // A definition may end with a comment.
    if (!sql.empty()) out << sql << (sql.starts_with("CREATE") && sql.contains("--") ? "\n;\n" : ";\n");
    if (!proof.empty()) check(proof);
    return out ? Status() : Error(ErrorCode::kIo, "the output cannot be written");
  }));
  check_rows();
  // The reset makes the connection forget what it has cached of virtual tables.
  out << "UPDATE OR ROLLBACK temp.litefs_undo SET litefs_ok=(litefs_checks IS " << checks
      << ");\nDROP TABLE temp.litefs_undo;\nCOMMIT;\nPRAGMA writable_schema=RESET;\n";
  return {};
}

}  // namespace litefs::rows
