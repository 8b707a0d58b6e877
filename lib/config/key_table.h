// All keys of litefs.yml, gathered from the rows that stand beside each section's struct (key_parsers.h shows a row).
//
// The same rows read a file, and feed `litefs config keys` and the tables of docs/reference/configuration.md.
// Thread rule: any thread.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"
#include "config/options.h"

namespace litefs {

// What a row says about its key. `keys.add()` returns it, so a row can end in calls such as `.in_litefs()`.
struct KeyReference {
  const char* name = "";
  const char* meaning = "";       // is understood without its neighbours. Keys and values stand in `backquotes`
  std::string default_value{};    // as it would stand in the file; empty: no fixed value is the default
  const char* default_note = "";  // a default that depends on other keys or on the machine, in words
  bool is_in_litefs = false;
  bool refuses_empty_variable = false;
  bool is_deferred = false;

  // LiteFS has the key too.
  KeyReference& in_litefs() {
    is_in_litefs = true;
    return *this;
  }
  // The default, for a parser that cannot print. Compute `text` from the field.
  KeyReference& default_text(std::string text) {
    default_value = std::move(text);
    return *this;
  }
  // When the printed default does not apply, such as "`true` if `exec` has `if-primary`".
  KeyReference& default_exception(const char* note) {
    default_note = note;
    return *this;
  }
  // The default in words, in place of a printed one, such as "the machine's host name".
  KeyReference& derived_default(const char* note) { return default_text("").default_exception(note); }
  // An empty variable is an error, because the default would do harm: `candidate: $EMPTY` would make a second primary.
  KeyReference& needs_value() {
    refuses_empty_variable = true;
    return *this;
  }
  // The key is read only by read_deferred_keys(). For example, lease.etcd.url counts only with `lease.type: etcd`.
  KeyReference& deferred() {
    is_deferred = true;
    return *this;
  }
};

// The options before any key has been read.
Options default_options();

// All keys, in the order in which a reader should meet them.
std::span<const KeyReference> key_references();
// The same, but each `default_value` is what the key's field has in `options`.
std::vector<KeyReference> describe_keys(Options options);
// Null: there is no such key.
const KeyReference* find_key(std::string_view name);

// Parses the value into its key's field.
Status read_key(const KeyValue& value, Options& options);
// Reads the deferred keys whose names begin with `prefix`, and reports their errors.
void read_deferred_keys(ValueReader& reader, std::string_view prefix, Options& options);

}  // namespace litefs
