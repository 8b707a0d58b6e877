#include "tools/backup/backup_list.h"

#include "base/json_writer.h"
#include "base/text_table.h"
#include "base/time_text.h"
#include "base/unit_text.h"

namespace litefs {
namespace {

struct SpanBeginWords {
  const char* key;
  const char* note;
};

SpanBeginWords words_for(RestorableSpan::Begin begin) {
  switch (begin) {
    case RestorableSpan::Begin::kCreated: return {"created", "created"};
    case RestorableSpan::Begin::kFailover: return {"failover", "after a failover"};
    case RestorableSpan::Begin::kGap: return {"gap", "after a gap"};
    case RestorableSpan::Begin::kSnapshot: break;
  }
  return {"snapshot", "snapshot"};
}

void write_span(JsonWriter& json, const RestorableSpan& span) {
  json.begin_object().key("begin").value(words_for(span.begin).key);
  json.key("first_position").value(position_text(span.first)).key("first_time").value(rfc3339_text(span.first_ms));
  json.key("last_position").value(position_text(span.last)).key("last_time").value(rfc3339_text(span.last_ms));
  json.key("ends_deleted").value(span.ends_deleted).end_object();
}

}  // namespace

std::string backup_list_text(const std::string& url, const BackupSummary& summary) {
  const std::string head = printable(url) + ": " + size_text(summary.stored_bytes) +
                           (summary.is_encrypted ? ", encrypted\n" : ", not encrypted\n");
  if (summary.databases.empty()) return head + "there are no databases\n";
  Table table({"DATABASE", "SIZE", "FROM", "TO", "FIRST TXID", "LAST TXID", "NOTE"});
  for (const BackedUpDatabase& db : summary.databases) {
    const std::string name = printable(db.name);
    if (db.spans.empty()) table.row({name, "-", "-", "-", "-", "-", "its first snapshot is not complete"});
    for (const RestorableSpan& span : db.spans) {
      if (span.ends_deleted && span.first_ms == 0) {
        table.row({name, "-", "-", "-", "-", "-", "erased"});
        continue;
      }
      const bool has_size = &span == &db.spans.back() && !span.ends_deleted;
      table.row({name, has_size ? size_text(db.size_bytes) : "-", rfc3339_text(span.first_ms),
                 rfc3339_text(span.last_ms), hex16(span.first.txid.value), hex16(span.last.txid.value),
                 std::string(words_for(span.begin).note) + (span.ends_deleted ? "; ends with its deletion" : "")});
    }
  }
  return head + "\n" + table.text();
}

std::string backup_list_json(const std::string& url, const BackupSummary& summary) {
  JsonWriter json;
  json.begin_object().key("url").value(url).key("cluster_id").value(hex16(summary.cluster));
  json.key("encrypted").value(summary.is_encrypted).key("stored_bytes").value(summary.stored_bytes);
  json.key("damage").value(summary.damage).key("databases").begin_array();
  for (const BackedUpDatabase& db : summary.databases) {
    json.begin_object().key("name").value(db.name).key("size_bytes").value(db.size_bytes).key("spans").begin_array();
    for (const RestorableSpan& span : db.spans) write_span(json, span);
    json.end_array().end_object();
  }
  return json.end_array().end_object().take();
}

}  // namespace litefs
