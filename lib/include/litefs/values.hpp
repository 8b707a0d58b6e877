/** @file values.hpp
 * @brief The plain values of the C++ interface: errors, positions, rows, and limits of waits. Include node.hpp.
 */
#ifndef LITEFS_VALUES_HPP
#define LITEFS_VALUES_HPP

#if __cplusplus < 202002L
#error "litefs/node.hpp needs C++20; litefs/litefs.hpp is for C++17"
#endif

#include <litefs/litefs.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <ostream>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <variant>
#include <vector>

// The inner namespace keeps these names apart from those inside a static liblitefs.
namespace litefs {
inline namespace v1 {

/** @brief The kinds of failure. Each compares with a std::error_code. */
enum class Errc {
  io = LITEFS_IO,
  corrupt = LITEFS_CORRUPT,
  not_found = LITEFS_NOT_FOUND,
  exists = LITEFS_EXISTS,
  invalid = LITEFS_INVALID,  ///< a wrong argument or option; also wrong SQL, or a violated constraint
  busy = LITEFS_BUSY,        ///< trying later may help
  no_space = LITEFS_NO_SPACE,
  read_only = LITEFS_READONLY,  ///< this node is not the primary
  unsupported = LITEFS_UNSUPPORTED,
  unavailable = LITEFS_UNAVAILABLE,
  diverged = LITEFS_DIVERGED,  ///< two histories disagree, or later writes are in an undo's way
  timed_out = LITEFS_TIMED_OUT,
  cancelled = LITEFS_CANCELLED,  ///< by a stop token, or because the node is closed
  no_memory = LITEFS_NO_MEMORY,
  forked = LITEFS_FORKED,
  internal = LITEFS_INTERNAL,
};

inline const std::error_category& error_category() {
  struct Category : std::error_category {
    const char* name() const noexcept override { return "litefs"; }
    std::string message(int result) const override { return litefs_result_text(result); }
  };
  // It is never destroyed, as a static Node may fail in its destructor.
  static const Category* const kCategory = new Category;
  return *kCategory;
}

inline std::error_code make_error_code(Errc code) { return {static_cast<int>(code), error_category()}; }

/** @brief What every function throws. `code()` compares with an Errc, and `what()` names the cause. */
class Error : public std::system_error {
 public:
  Error(Errc code, const std::string& message, int sqlite_code = 0)
      : std::system_error(make_error_code(code)), message_(message), sqlite_code_(sqlite_code) {}

  const char* what() const noexcept override { return message_.what(); }
  /** SQLite's extended result, or 0 if the error is not SQLite's. */
  int sqlite_code() const { return sqlite_code_; }

 private:
  std::runtime_error message_;  // is copied without an exception
  int sqlite_code_;
};

using Time = std::chrono::system_clock::time_point;

/** @brief Limits a call that waits. Give a duration, a std::stop_token, or both in braces.
 *
 * After the duration the call throws Errc::timed_out, and after a stop Errc::cancelled. Without a duration, work that
 * gets on may take any time, but each wait for another node or a lock ends after 30 seconds.
 */
struct Wait {
  Wait() = default;
  // NOLINTBEGIN(*-explicit-*): callers write `5s` or a token
  template <class Rep, class Period>
  Wait(std::chrono::duration<Rep, Period> limit, std::stop_token token = {})
      : timeout(std::chrono::ceil<std::chrono::milliseconds>(
            std::clamp<std::chrono::duration<double>>(limit, std::chrono::seconds(0), std::chrono::days(49)))),
        stop(std::move(token)) {}
  Wait(std::stop_token token) : stop(std::move(token)) {}
  // NOLINTEND(*-explicit-*)

  std::optional<std::chrono::milliseconds> timeout{};  ///< at most 49 days
  std::stop_token stop{};
};

/** @brief What a node is now. */
enum class Role { starting = LITEFS_ROLE_STARTING, primary = LITEFS_ROLE_PRIMARY, replica = LITEFS_ROLE_REPLICA };

inline std::string to_string(Role role) {
  return role == Role::primary ? "primary" : role == Role::replica ? "replica" : "starting";
}
inline std::ostream& operator<<(std::ostream& out, Role role) { return out << to_string(role); }

/** @brief A state of a database. Equal positions mean equal content, on any node.
 *
 * Later positions are greater, unless a failover has taken commits back. Its text is TXID/CHECKSUM, as commands print
 * it.
 */
struct Position {
  std::uint64_t txid = 0;      ///< counts transactions, from 1
  std::uint64_t checksum = 0;  ///< of all pages

  /** Throws Errc::invalid for any other text than that of to_string(). */
  static Position parse(std::string_view text);
  auto operator<=>(const Position&) const = default;
};

inline std::string to_string(const Position& position) {
  std::string text = "0000000000000000/0000000000000000";
  for (unsigned digit = 0; digit < 16; ++digit) {
    text[15 - digit] = "0123456789abcdef"[(position.txid >> (4 * digit)) & 15U];
    text[32 - digit] = "0123456789abcdef"[(position.checksum >> (4 * digit)) & 15U];
  }
  return text;
}
inline std::ostream& operator<<(std::ostream& out, const Position& position) { return out << to_string(position); }

inline Position Position::parse(std::string_view text) {
  const auto read = [&](std::size_t at, std::uint64_t& number) {
    const char* const digits = &text[at];
    return std::from_chars(digits, digits + 16, number, 16).ptr == digits + 16;
  };
  Position position;
  if (text.size() == 33 && text[16] == '/' && read(0, position.txid) && read(17, position.checksum)) return position;
  throw Error(Errc::invalid, "a position is TXID/CHECKSUM, with 16 hexadecimal digits each");
}

using Blob = std::vector<std::byte>;

/** @brief Stands for a text or blob of over 16 MiB in a subscription. Read it from the database. */
struct Omitted {
  std::uint64_t size_bytes = 0;
  bool operator==(const Omitted&) const = default;
};

/** @brief One of SQLite's values. */
using Value = std::variant<std::nullptr_t, std::int64_t, double, std::string, Blob, Omitted>;

/** @brief The values of a row, with the names of their columns. */
struct Row {
  std::shared_ptr<const std::vector<std::string>> columns{};  ///< rows of one table share them
  std::vector<Value> values{};

  /** Throws Errc::not_found if no column is spelled so. */
  const Value& operator[](std::string_view column) const;
  /** As `row.get<std::int64_t>("id")`. Throws Errc::invalid if the value has another type, or is NULL. */
  template <class Type>
  Type get(std::string_view column) const;
};

inline const Value& Row::operator[](std::string_view column) const {
  for (std::size_t i = 0; columns && i < columns->size(); ++i) {
    if ((*columns)[i] == column) return values.at(i);
  }
  throw Error(Errc::not_found, "the row has no column '" + std::string(column) + "'");
}

template <class Type>
Type Row::get(std::string_view column) const {
  if (const Type* value = std::get_if<Type>(&(*this)[column])) return *value;
  throw Error(Errc::invalid, "the value in the column '" + std::string(column) + "' is NULL, or of another type");
}

/** @brief What has happened to one row or table. */
struct Change {
  enum class Kind {
    inserted,
    updated,
    deleted,
    table_reset,    ///< the table is new or redefined: empty your copy, as all its rows follow
    columns_added,  ///< `after` has the new columns, with their values in the existing rows
    table_dropped,
  };

  Kind kind = Kind::inserted;
  std::string table{};
  std::int64_t rowid = 0;       ///< 0 in a table WITHOUT ROWID
  std::optional<Row> before{};  ///< of an updated or deleted row
  std::optional<Row> after{};   ///< of an inserted or updated row
  std::string sql{};            ///< the table's definition, after a reset or new columns
};

/** @brief A commit, with its changes. They do not have the order of the statements. */
struct Transaction {
  Position position{};  ///< resume a subscription here
  Time time{};
  bool is_snapshot = false;  ///< it has all rows: forget those that you have
  bool is_gap = false;       ///< it is the net effect of several commits, or of losing some in a failover
  std::vector<Change> changes{};
  bool is_failover = false;  ///< a new primary's commit: any other that you have got with this TXID or above is lost
};

/** @brief Something that an operator should know, on any node of the cluster. */
struct Problem {
  std::uint64_t id = 0;
  std::string kind{};  ///< such as "store", "disk" or "node-away"
  std::string node{};  ///< the name of the node that has noticed it
  std::string what{};
  std::string remedy{};  ///< may be empty
  Time since{};
  bool is_outage = false;  ///< clients are not served
  bool lasts = false;      ///< false: it is over, or was a single event
};

}  // namespace v1
}  // namespace litefs

template <>
struct std::is_error_code_enum<litefs::v1::Errc> : std::true_type {};

#endif  // LITEFS_VALUES_HPP
