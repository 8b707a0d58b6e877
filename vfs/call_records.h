// The results of the C interface as lines of JSON, for the Python and Node.js packages.
//
// Each object has a member "type". One that begins with a capital is a record, whose other members are the fields of
// the class of that name in vfs/python/litefs/_records.py. The other types have a "value" that JSON cannot say itself:
//
//   integer   its digits, as it is beyond 2^53      time     milliseconds since 1970
//   real      its digits, or (-)Infinity            json     a document
//   text      hex, as it may not be UTF-8           labels   those of a metric, as in Prometheus's text format
//   blob      hex                                   row      pairs of a column's name and its value
//
// Thread rule: plain functions.
#pragma once

#include <string>

#include "litefs/watch.h"

namespace litefs {

std::string record_of(const litefs_status&);
std::string record_of(const litefs_incident&);
std::string record_of(const litefs_metric&);
std::string record_of(const litefs_database&);
std::string record_of(const litefs_verified&);
std::string record_of(const litefs_span&);
std::string record_of(const litefs_member&);
std::string record_of(const litefs_kept&);
std::string record_of(const litefs_past_transaction&);
std::string record_of(const litefs_difference&);
std::string record_of(const litefs_undone&);
std::string record_of(const litefs_restored&);
// These two are a position's text.
std::string record_of(const litefs_position& position);
std::string record_of(const litefs_transferred& transferred);
std::string record_of(const char* text);
// Of an event from LITEFS_EVENT_INSERT to LITEFS_EVENT_DROP.
std::string change_record(const litefs_event& event);
// Without its changes, which are the lines before it.
std::string transaction_record(const litefs_event& commit, bool is_snapshot);
// The last line of an answer. Its "code" names the result, as "ok" or "not_found".
std::string end_record(int result, const std::string& message);

}  // namespace litefs
